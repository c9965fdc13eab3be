package postgres

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/spacegrid/spacegrid/internal/connect/pgtable"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// maxDefaultBytes limits a constant default that the grid fills in. A larger one comes back from the table.
const maxDefaultBytes = 256

var _ source.Rereader = (*database)(nil)

// OwnedVersions implements source.Rereader.
func (db *database) OwnedVersions(ctx context.Context) ([]string, error) {
	var names []string
	for i := range db.config.Tables {
		if t := &db.config.Tables[i]; !t.followed() {
			names = append(names, t.quoted)
		}
	}
	owned, err := queryAll(ctx, db, pgx.RowTo[string], pgtable.OwnedVersionsQuery, names)
	if err != nil {
		return nil, fmt.Errorf("read the catalog: %w", err)
	}
	versions := make([]string, len(db.config.Tables))
	for i := range versions {
		if !db.config.Tables[i].followed() {
			versions[i], owned = owned[0], owned[1:]
		}
	}
	return versions, nil
}

// Widens implements source.Rereader.
func (*database) Widens(wide, narrow string) bool { return holdsAllOf(wide, narrow) }

// DescribeOwned implements source.Rereader.
func (db *database) DescribeOwned(ctx context.Context, index int) (owned *source.OwnedTable, err error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	err = db.withTable(ctx, index, func(t *table) (err error) {
		if owned, err = db.describeOwned(ctx, t); err != nil {
			return fmt.Errorf("read the catalog for %s: %w", t, err)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	for _, c := range db.config.Tables[index].Columns {
		if !slices.ContainsFunc(owned.Columns, func(x source.OwnedColumn) bool { return x.Name == c.Name }) {
			owned.Missing = append(owned.Missing, c.Name)
		}
	}
	return owned, nil
}

// describeOwned fails with source.ErrTablesChanged unless t is current after its last query.
func (db *database) describeOwned(ctx context.Context, t *table) (*source.OwnedTable, error) {
	owned := new(source.OwnedTable)
	if err := db.pool.QueryRow(ctx, pgtable.OwnedTableQuery, t.quoted).Scan(&owned.Identity, &owned.Version, &owned.Storage, &owned.Triggers); err != nil {
		return nil, err
	}
	triggered, err := db.triggeredColumns(ctx, t, owned)
	if err != nil {
		return nil, err
	}
	found, err := db.readOwnedColumns(ctx, t)
	if err != nil {
		return nil, err
	}
	// The columns of a wide table have few distinct defaults, and each costs a query.
	type typedDefault struct{ typ, expression string }
	evaluated := map[typedDefault][]byte{}
	for i := range t.codec.Table.Columns {
		c := &t.codec.Table.Columns[i]
		x := source.OwnedColumn{
			Name: c.Name, Number: t.numbers[c.Name], Mapped: t.codec.Position(c.Name) >= 0, Type: c.Type.Name,
			Version: found[c.Name].Version, Labels: found[c.Name].Labels,
		}
		if x.Mapped && !slices.Contains(t.keyColumns(), c.Name) {
			d := typedDefault{c.Type.Name, found[c.Name].Constant}
			if _, known := evaluated[d]; !known {
				if evaluated[d], err = db.constantDefault(ctx, t, c, d.expression); err != nil {
					return nil, err
				}
			}
			x.Default = evaluated[d]
			x.Drawn, x.Generated, x.Triggered = c.Default && x.Default == nil, c.Generated, slices.Contains(triggered, c.Name)
		}
		owned.Columns = append(owned.Columns, x)
	}
	if err := db.noteKeyDefaults(ctx, t, owned, found); err != nil {
		return nil, err
	}
	server := "SELECT ''"
	if strings.HasPrefix(owned.Identity, "known") {
		server = "SELECT system_identifier FROM pg_control_system()"
	}
	return owned, db.query(ctx, t, server, nil, func(row [][]byte) { owned.Identity = string(row[0]) + strings.TrimPrefix(owned.Identity, "known") })
}

// triggeredColumns returns the columns that the table's own triggers are known to set, and notes whether they may set any.
func (db *database) triggeredColumns(ctx context.Context, t *table, owned *source.OwnedTable) (names []string, err error) {
	triggers, err := db.triggersOf(ctx, t)
	for i := range triggers {
		if x := &triggers[i]; x.Own && !writesOnlyOtherTables(x, t) {
			names, owned.Triggers = append(names, t.columnsSetBy(x)...), true
		}
	}
	return names, err
}

func (db *database) readOwnedColumns(ctx context.Context, t *table) (map[string]pgtable.OwnedColumn, error) {
	rows, err := db.pool.Query(ctx, pgtable.OwnedColumnsQuery, t.codec.Table.OID)
	if err != nil {
		return nil, err
	}
	list, err := pgx.CollectRows(rows, pgx.RowToStructByPos[pgtable.OwnedColumn])
	found := make(map[string]pgtable.OwnedColumn, len(list))
	for _, c := range list {
		found[c.Name] = c
	}
	return found, err
}

// constantDefault has the server evaluate a default. It returns nil for none, and for one that no field can have.
func (db *database) constantDefault(ctx context.Context, t *table, c *pgtable.Column, expression string) (value []byte, err error) {
	if expression == "" {
		return nil, nil
	}
	if holds, err := holdsDefault(ctx, db.pool, c, expression); !holds {
		return nil, err
	}
	var unfit error
	err = db.query(ctx, t, fmt.Sprintf("SELECT (%s)::%s", expression, c.Type.Name), nil, func(row [][]byte) {
		if value = msgp.AppendNil(nil); row[0] != nil {
			value, unfit = c.Type.AppendValue(nil, row[0])
		}
	})
	if refusesValue(err) {
		return nil, nil
	}
	if unfit != nil || len(value) > maxDefaultBytes {
		value = nil
	}
	return value, err
}
