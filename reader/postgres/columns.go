package postgres

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/spacegrid/spacegrid/internal/connect/pgtable"
	"github.com/spacegrid/spacegrid/internal/connect/source"
)

// maxDescriptions limits how often one call describes a table that keeps changing.
const maxDescriptions = 3

// Layouts implements source.Source. It takes one query unless a table has changed.
func (db *database) Layouts(ctx context.Context) ([]source.Layout, error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	stamps, err := queryAll(ctx, db, pgx.RowToStructByPos[struct{ Columns, Labels string }], pgtable.LabelledStampsQuery, quotedNames(db.config.Tables))
	if err != nil {
		return nil, fmt.Errorf("read the catalog: %w", err)
	}
	db.describeAll(ctx)
	layouts := make([]source.Layout, len(stamps))
	for i, stamp := range stamps {
		t := db.described[i].Load()
		if t == nil || t.stamp != stamp.Columns || !t.hasLabels(stamp.Labels) {
			t, err = db.describeAgain(ctx, i)
			if ctx.Err() != nil {
				return nil, ctx.Err()
			}
			if connectFailed(err) || sessionEnded(err) {
				return nil, err
			}
			if err != nil {
				layouts[i].Warnings = strings.Split(err.Error(), "\n")
				continue
			}
		}
		t.labels.Store(&stamp.Labels)
		layouts[i] = source.Layout{Dropped: t.dropped, Fields: t.codec.Definition(t.Space).Fields, Warnings: t.warnings}
		if t.followed() {
			layouts[i].Version = t.stamp + stamp.Labels
		}
		for _, c := range t.codec.Table.Columns {
			layouts[i].Columns = append(layouts[i].Columns, source.Column{Name: c.Name, Number: t.numbers[c.Name], Mapped: t.codec.Position(c.Name) >= 0})
		}
	}
	return layouts, nil
}

// hasLabels reports whether the description is known to have the labels that a stamp stands for.
func (t *table) hasLabels(stamp string) bool {
	seen := t.labels.Load()
	return stamp == "" || seen != nil && *seen == stamp
}

// withTable calls fn, which must only read, with a table's description. It calls it again after a broken connection.
func (db *database) withTable(ctx context.Context, index int, fn func(*table) error) error {
	return db.retryRead(ctx, func() error { return db.withDescription(ctx, index, fn) })
}

// withDescription calls fn with a table's cached description, and again with a new one if that proves out of date.
func (db *database) withDescription(ctx context.Context, index int, fn func(*table) error) (err error) {
	t := db.described[index].Load()
	for range maxDescriptions {
		if t == nil {
			if t, err = db.describeAgain(ctx, index); err != nil {
				return err
			}
		}
		if err = fn(t); !errors.Is(err, source.ErrTablesChanged) && !strings.HasPrefix(sqlState(err), invalidStatement) {
			break
		}
		t = nil
	}
	return err
}

// describeAgain reads a table from the catalog, and caches it if nothing is wrong with it.
func (db *database) describeAgain(ctx context.Context, index int) (*table, error) {
	t, err := describeCurrent(ctx, db.pool, &db.config.Tables[index])
	if err != nil {
		return nil, err
	}
	db.described[index].Store(t)
	return t, nil
}

// describeCurrent is describeTable for a reader that runs. It leaves out, with a warning, the columns
// that DDL has made unusable since the settings were checked.
func describeCurrent(ctx context.Context, q pgtable.Querier, c *tableConfig) (*table, error) {
	stamps, err := readStamps(ctx, q, *c)
	if err != nil {
		return nil, err
	}
	described, err := pgtable.Describe(ctx, q, c.Table)
	if err != nil {
		return nil, err
	}
	numbers, dropped, err := readNumbers(ctx, q, described.OID)
	if err != nil {
		return nil, err
	}
	current, warnings := c.withUsableColumns(described)
	t, err := newTable(ctx, q, described, current)
	if t != nil {
		t.stamp, t.numbers, t.dropped, t.warnings = stamps[0], numbers, dropped, warnings
	}
	return t, err
}

// withUsableColumns returns the settings with a list of the columns that can be mapped now.
func (t *tableConfig) withUsableColumns(described *pgtable.Table) (_ *tableConfig, warnings []string) {
	current := *t
	current.Columns = nil
	for _, name := range t.Key { // so that the list is never empty, which would mean all columns
		current.Columns = append(current.Columns, columnConfig{Name: name})
	}
	for _, c := range t.Columns {
		if described.Column(c.Name) != nil {
			current.Columns = append(current.Columns, c)
		} else {
			warnings = append(warnings, fmt.Sprintf("column %s is listed, but %s no longer has it; take it out of the settings", c.Name, described))
		}
	}
	if len(t.Columns) > 0 {
		return &current, warnings
	}
	// Without any right the table cannot be read at all, which must fail instead of leaving out its columns.
	readable := slices.ContainsFunc(described.Columns, func(c pgtable.Column) bool { return c.CanSelect })
	for _, c := range described.Columns {
		switch {
		case t.omits(c.Name):
		case !c.Type.Supported():
			warnings = append(warnings, fmt.Sprintf("column %s of %s is left out: the type %s has no mapping", c.Name, described, c.Type.Name))
		case readable && !c.CanSelect && !slices.Contains(t.Key, c.Name):
			warnings = append(warnings, fmt.Sprintf("column %s of %s is left out: the reader's role may not select it", c.Name, described))
		default:
			current.Columns = append(current.Columns, columnConfig{Name: c.Name})
		}
	}
	return &current, warnings
}

func quotedNames(tables []tableConfig) []string {
	names := make([]string, len(tables))
	for i := range tables {
		names[i] = tables[i].quoted
	}
	return names
}

func readStamps(ctx context.Context, q pgtable.Querier, tables ...tableConfig) (stamps []string, err error) {
	rows, err := q.Query(ctx, pgtable.ColumnsStampsQuery, quotedNames(tables))
	if err == nil {
		stamps, err = pgx.CollectRows(rows, pgx.RowTo[string])
	}
	if err != nil {
		return nil, fmt.Errorf("read the catalog: %w", err)
	}
	return stamps, nil
}

// readNumbers returns the numbers of a table's columns by name, and those of its dropped columns.
func readNumbers(ctx context.Context, q pgtable.Querier, oid uint32) (numbers map[string]int, dropped []int, err error) {
	rows, err := q.Query(ctx, pgtable.ColumnNumbersQuery, oid)
	if err != nil {
		return nil, nil, err
	}
	var name string
	var number int
	var isDropped bool
	numbers = map[string]int{}
	_, err = pgx.ForEachRow(rows, []any{&name, &number, &isDropped}, func() error {
		if isDropped {
			dropped = append(dropped, number)
		} else {
			numbers[name] = number
		}
		return nil
	})
	return numbers, dropped, err
}
