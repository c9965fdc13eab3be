package readers

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/predicate"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/entry/declared"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

// A column whose name is an alias in its space fills the field of the stored name. This file translates all that a source
// says, so the rest of the package sees no rename, and no entry changes. The sink does the same for what it writes.

// fieldNames maps columns to the stored names of their fields, where those differ.
type fieldNames map[string]string

func (n fieldNames) of(column string) string { return cmp.Or(n[column], column) }

func (n fieldNames) ofAll(columns []string) []string { return declared.RenamedNames(columns, n.of) }

func (n fieldNames) ofFields(fields []space.Field) []space.Field {
	fields = slices.Clone(fields)
	for i := range fields {
		fields[i].Path = declared.RenamedPath(fields[i].Path, n.of)
	}
	return fields
}

func (n fieldNames) ofLimits(limits space.Limits) (space.Limits, error) {
	list := limits.List()
	for i := range list {
		list[i].Field = n.of(list[i].Field)
	}
	return private.Space.NewLimitsAt(list, space.NewestLevel)
}

// aliased returns the definition of a table's space, or nil if that has no aliases.
func (db *database) aliased(table int) *space.Definition {
	if def, ok := db.state().Space(db.tables[table].Space); ok && len(def.Aliases) > 0 {
		return def
	}
	return nil
}

// namesOf returns the fieldNames for a table with the given columns.
func namesOf[C any](db *database, table int, columns []C, name func(*C) string) fieldNames {
	def := db.aliased(table)
	if def == nil {
		return nil
	}
	names := make([]string, len(columns))
	for i := range columns {
		names[i] = name(&columns[i])
	}
	return declared.AliasedColumns(def, names)
}

// storedRow returns a row with the stored names. Each row is judged by its own columns, since it may be from before a rename.
func (db *database) storedRow(table int, row source.Row) source.Row {
	def := db.aliased(table)
	if def == nil || row.Err != nil {
		return row
	}
	var columns []string
	for name := range msgp.EachField(row.Value) {
		columns = append(columns, string(name))
	}
	row.Value, row.Err = declared.Renamed(row.Value, declared.AliasedColumns(def, columns))
	return row
}

func (db *database) storedRows(table int, rows []source.Row) []source.Row {
	for i := range rows {
		rows[i] = db.storedRow(table, rows[i])
	}
	return rows
}

// Check is that of the source, with stored names.
func (db *database) Check(ctx context.Context) (string, []source.Description, error) {
	config, described, err := db.Source.Check(ctx)
	for i := 0; i < len(described) && err == nil; i++ {
		d := &described[i]
		names := namesOf(db, i, d.Fields, columnOf)
		if names == nil {
			continue
		}
		d.Key, d.Fields, d.UUIDs = names.of(d.Key), names.ofFields(d.Fields), names.ofAll(d.UUIDs)
		d.KeyColumns = names.ofAll(d.KeyColumns)
		for j := range d.Indexes {
			d.Indexes[j].Fields = names.ofAll(d.Indexes[j].Fields)
		}
		d.Limits, err = names.ofLimits(d.Limits)
	}
	return config, described, err
}

func columnOf(f *space.Field) string {
	steps, _ := predicate.SplitPath(f.Path) // a source declares valid paths of one step
	return strings.Join(steps, ".")
}

// Layouts is that of the source, with stored names.
func (db *database) Layouts(ctx context.Context) ([]source.Layout, error) {
	layouts, err := db.Source.Layouts(ctx)
	layouts = slices.Clone(layouts)
	for i := range layouts {
		l := &layouts[i]
		names := namesOf(db, i, l.Columns, func(c *source.Column) string { return c.Name })
		if names == nil {
			continue
		}
		l.Fields, l.Columns = names.ofFields(l.Fields), slices.Clone(l.Columns)
		for j := range l.Columns {
			l.Columns[j].Name = names.of(l.Columns[j].Name)
		}
	}
	return layouts, err
}

// limits returns the limits of a table, with stored names.
func (db *database) limits(ctx context.Context, from source.Limiter, table int) (space.Limits, error) {
	limits, err := from.Limits(ctx, table)
	if err == nil && db.aliased(table) != nil {
		limits, err = namesOf(db, table, limits.List(), func(l *space.Limit) string { return l.Field }).ofLimits(limits)
	}
	if err != nil {
		return limits, err
	}
	return limits, checkLimits(db.tables[table].Name, limits, db.state().Level)
}

// Page is that of the source, with stored names.
func (db *database) Page(ctx context.Context, table int, after [][]byte) ([]source.Row, [][]byte, error) {
	rows, next, err := db.Source.Page(ctx, table, after)
	return db.storedRows(table, rows), next, err
}

// Lookup is that of the source, with stored names.
func (db *database) Lookup(ctx context.Context, table int, keys [][]byte) ([]source.Row, error) {
	rows, err := db.Source.Lookup(ctx, table, keys)
	return db.storedRows(table, rows), err
}

// Follow is that of the source, with stored names.
func (db *database) Follow(ctx context.Context, from source.Position, state []byte, confirmed func() source.Position, fn func(*source.Event) error) error {
	return db.Source.Follow(ctx, from, state, confirmed, func(e *source.Event) error {
		if e.Op != source.Put || db.aliased(e.Table) == nil {
			return fn(e)
		}
		stored := *e
		stored.Row = db.storedRow(e.Table, e.Row)
		return fn(&stored)
	})
}

// Compare is that of the source, for pairs with stored names.
func (db *database) Compare(ctx context.Context, table int, pairs []source.Pair) (source.Differences, error) {
	if db.aliased(table) == nil {
		return db.Source.Compare(ctx, table, pairs)
	}
	layouts, err := db.Source.Layouts(ctx)
	if err != nil {
		return source.Differences{}, err
	}
	names, columns := namesOf(db, table, layouts[table].Columns, func(c *source.Column) string { return c.Name }), map[string]string{}
	for column, field := range names {
		columns[field] = column
	}
	pairs = slices.Clone(pairs)
	for i := range pairs {
		for _, value := range []*[]byte{&pairs[i].Entry, &pairs[i].Row} {
			if *value, err = declared.Renamed(*value, columns); err != nil {
				return source.Differences{}, err
			}
		}
	}
	d, err := db.Source.Compare(ctx, table, pairs)
	for i := range d.Fields {
		d.Fields[i] = names.ofAll(d.Fields[i])
	}
	return d, err
}

// Snapshot is that of the source, with stored names.
func (db *database) Snapshot(ctx context.Context, restart bool) (source.Snapshot, error) {
	snapshot, err := db.Source.Snapshot(ctx, restart)
	if err != nil {
		return nil, err
	}
	return storedSnapshot{snapshot, db}, nil
}

type storedSnapshot struct {
	source.Snapshot
	db *database
}

func (s storedSnapshot) Scan(ctx context.Context, table int, fn func(*source.Row) error) error {
	var stored source.Row
	return s.Snapshot.Scan(ctx, table, func(row *source.Row) error {
		stored = s.db.storedRow(table, *row)
		return fn(&stored)
	})
}

// rereader returns the source as a Rereader with stored names, if it is one.
func (db *database) rereader() (source.Rereader, bool) {
	from, ok := db.Source.(source.Rereader)
	return storedRereader{from, db}, ok
}

type storedRereader struct {
	source.Rereader
	db *database
}

func (r storedRereader) DescribeOwned(ctx context.Context, table int) (*source.OwnedTable, error) {
	described, err := r.Rereader.DescribeOwned(ctx, table)
	if err != nil {
		return nil, err
	}
	stored, names := *described, namesOf(r.db, table, described.Columns, func(c *source.OwnedColumn) string { return c.Name })
	stored.Columns = slices.Clone(stored.Columns)
	for i := range stored.Columns {
		stored.Columns[i].Name = names.of(stored.Columns[i].Name)
	}
	return &stored, nil
}

// Standings has all rows of a table with aliases read, because the source does not know the names of its fields.
func (r storedRereader) Standings(ctx context.Context, maxAge time.Duration) (*source.Standings, error) {
	all, err := r.Rereader.Standings(ctx, maxAge)
	if err != nil {
		return nil, err
	}
	stored := *all
	stored.Tables = slices.Clone(all.Tables)
	for i := range stored.Tables {
		if t := &stored.Tables[i]; t.Verbatim != nil && r.db.aliased(i) != nil {
			t.Verbatim = nil
		}
	}
	return &stored, nil
}

func (r storedRereader) Reread(ctx context.Context, sink string, table int, id space.ID, keys [][]byte) (*source.Reread, error) {
	found, err := r.Rereader.Reread(ctx, sink, table, id, keys)
	if err != nil || r.db.aliased(table) == nil {
		return found, err
	}
	for key, row := range found.Rows {
		found.Rows[key] = r.db.storedRow(table, row)
	}
	return found, nil
}
