package postgres

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/spacegrid/spacegrid/internal/connect/pgtable"
	"github.com/spacegrid/spacegrid/internal/connect/source"
)

// table joins a table's settings with what the catalog said at one time. It is immutable.
type table struct {
	// labels is the stamp of the labels of its enums, once Layouts has compared it.
	labels atomic.Pointer[string]

	*tableConfig
	codec *pgtable.Codec

	// Only describeCurrent sets these.
	stamp    string         // the result of pgtable.ColumnsStampsQuery, from before the description
	numbers  map[string]int // the attnum of every column
	dropped  []int          // and those of the dropped ones
	warnings []string       // about columns that are left out
}

// withWhere returns the description with another condition on the rows.
func (t *table) withWhere(where string) *table {
	settings := *t.tableConfig
	settings.Where = where
	return &table{tableConfig: &settings, codec: t.codec, stamp: t.stamp, numbers: t.numbers, dropped: t.dropped, warnings: t.warnings}
}

// describeTable reads a table from the catalog, and lists what does not match its settings. The
// result is not nil if rows can be converted, even with an error.
func describeTable(ctx context.Context, q pgtable.Querier, c *tableConfig) (*table, error) {
	described, err := pgtable.Describe(ctx, q, c.Table)
	if err != nil {
		return nil, err
	}
	return newTable(ctx, q, described, c)
}

// newTable is describeTable for a table that has been read from the catalog.
func newTable(ctx context.Context, q pgtable.Querier, described *pgtable.Table, c *tableConfig) (*table, error) {
	var p problems
	if err := described.CheckIsTable(); err != nil {
		return nil, err
	}
	if err := c.checkRouting(described); err != nil {
		return nil, err
	}
	options := pgtable.Options{Key: c.Key, Routing: c.Routing, UntaggedKeys: true}
	for _, want := range c.Columns {
		switch got := described.Column(want.Name); {
		case got == nil:
			p.addf("%s has no column %s; take it out of the reader's settings", described, want.Name)
			continue
		case want.Type != "" && !holdsAllOf(got.Type.Name, want.Type):
			p.addf("column %s of %s has the type %s, but the reader's settings say %s; restore the type, or give the reader the new one (spacegrid reader alter)",
				want.Name, described, got.Type.Name, want.Type)
		}
		options.Columns = append(options.Columns, want.Name)
	}
	options.Columns = c.withoutOmitted(described, options.Columns)
	codec, err := pgtable.NewCodec(described, options)
	if p.add(err); err != nil {
		return nil, p.err()
	}
	t := &table{tableConfig: c, codec: codec}
	switch key := t.keyColumns(); {
	case !described.Unique(key):
		p.addf("%s has no unique index on its key (%s), so rows could overwrite each other; create one", described, strings.Join(key, ", "))
	case c.streamed():
		p.add(t.checkReplicable(ctx, q))
	}
	return t, p.err()
}

// checkRouting refuses a routing column that the table cannot have.
func (t *tableConfig) checkRouting(described *pgtable.Table) error {
	key := t.Key
	if len(key) == 0 {
		key = described.Key()
	}
	if t.Routing == "" || len(key) == 0 { // the codec reports a missing key
		return nil
	}
	if why := described.WhyNoRouting(key, t.Routing); why != "" {
		return fmt.Errorf("%s cannot be routed: %s; route it by another column of its key, or not at all", described, why)
	}
	return nil
}

func (t *table) checkReplicable(ctx context.Context, q pgtable.Querier) error {
	stored, err := t.codec.Table.ReadStorage(ctx, q, t.keyColumns())
	return errors.Join(err, stored.CheckReplicable())
}

func (t *table) checkWritable(ctx context.Context, q pgtable.Querier) error {
	stored, err := t.codec.Table.ReadStorage(ctx, q, t.keyColumns())
	return errors.Join(err, stored.CheckWritable())
}

// describer is describeTable or describeCurrent.
type describer func(context.Context, pgtable.Querier, *tableConfig) (*table, error)

// describeTables describes the tables for which use is true, and leaves the others nil.
func (db *database) describeTables(ctx context.Context, q pgtable.Querier, describe describer, use func(*tableConfig) bool) ([]*table, error) {
	var p problems
	tables := make([]*table, len(db.config.Tables))
	for i := range tables {
		if c := &db.config.Tables[i]; use(c) {
			var err error
			tables[i], err = describe(ctx, q, c)
			if _, unreachable := errors.AsType[*pgconn.ConnectError](err); unreachable {
				return tables, err
			}
			p.add(err)
		}
	}
	return tables, p.err()
}

func anyTable(*tableConfig) bool { return true }

// String names the table for messages.
func (t *table) String() string { return t.codec.Table.String() }

func (t *table) keyColumns() []string {
	var names []string
	for _, i := range t.codec.Key {
		names = append(names, t.codec.Columns[i].Name)
	}
	return names
}

// selectAll returns a query for the mapped columns of every row, whatever the table's where says.
func (t *table) selectAll() string {
	return "SELECT " + t.codec.SelectList() + " FROM " + t.codec.Table.SQL()
}

// selectRows returns a query for the rows that belong in the space. It ends in a WHERE clause.
func (t *table) selectRows() string {
	if t.Where == "" {
		return t.selectAll() + " WHERE true"
	}
	return fmt.Sprintf("%s WHERE (%s\n)", t.selectAll(), t.Where) // the line break ends a comment
}

// convert fills row from the text forms of the mapped columns, reusing its buffers.
func (t *table) convert(row *source.Row, columns [][]byte) {
	row.Value = row.Value[:0]
	if row.Key, row.Err = t.codec.AppendKey(row.Key[:0], columns); row.Err == nil {
		row.Value, row.Err = t.codec.AppendValue(row.Value, columns)
	}
}

// resolved returns the table's settings with the key, the indexes and the types of listed columns filled in.
func (t *table) resolved() tableConfig {
	c := *t.tableConfig
	c.Key, c.Columns = t.keyColumns(), nil
	for _, column := range t.codec.Columns {
		if len(t.Columns) > 0 {
			c.Columns = append(c.Columns, columnConfig{column.Name, column.Type.Name})
		}
	}
	indexes := c.spaceIndexes()
	if c.Indexes == nil {
		indexes = t.codec.Definition(c.Space).Indexes
	}
	c.Indexes = nil
	for _, x := range indexes {
		c.Indexes = append(c.Indexes, indexConfig{x.Name, slices.Clone(x.Fields), x.Ordered})
	}
	return c
}
