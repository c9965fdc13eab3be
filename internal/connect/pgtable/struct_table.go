package pgtable

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/spacegrid/spacegrid/grid/space/predicate"
	"github.com/spacegrid/spacegrid/internal/entry/tablefit"
)

// structConnectTimeout applies unless the connection string has its own. A member whose database is away starts this much later.
const structConnectTimeout = 3 * time.Second

// detailsQuery has what Describe lacks for each column of the table $1: whether it takes its values from a
// sequence, the labels of its enum, the length of its varchar, and the dimensions of its array.
const detailsQuery = `
SELECT attname::text, attidentity <> '' OR coalesce(pg_get_expr(adbin, adrelid) ~ '^nextval\(''.*''::regclass\)$', false),
	ARRAY(SELECT enumlabel::text FROM pg_enum WHERE enumtypid IN (atttypid, typbasetype) ORDER BY enumsortorder),
	CASE WHEN atttypid IN ('varchar'::regtype, 'bpchar'::regtype) THEN greatest(atttypmod - 4, 0) ELSE 0 END, typnotnull, attndims::int
FROM pg_attribute JOIN pg_type t ON t.oid = atttypid LEFT JOIN pg_attrdef ON adrelid = attrelid AND adnum = attnum
WHERE attrelid = $1 AND attnum > 0 AND NOT attisdropped`

// StructTable is a table with all that the tags of a struct can declare.
type StructTable struct {
	tablefit.Table
	// Name is the one that it was asked for by.
	Name string
	OID  uint32
	// Details has an item for each of Columns.
	Details []Detail
	Indexes []Index
	// Only ReadSchema sets these.
	ForeignKeys []ForeignKeyFacts
	Checks      []Check
	Untagged    []UntaggedIndex
	// Rows is the estimate of the table's statistics.
	Rows int64

	described *Table
	storage   Storage
}

// Detail is what a tablefit.Column leaves out.
type Detail struct {
	NotNull bool
	// Computed says that the database gives the column a value: it has a default, or is generated.
	Computed bool
	// Length limits a text, and Precision and Scale a decimal. 0 is no limit.
	Length, Precision, Scale int
	Labels                   []string // of an enum
	// Dimensions is as declared, which the values of an array need not follow.
	Dimensions int
}

// DescribeForStructs returns the tables of some names, in their order, through a connection that lasts for the call. One that no
// space can hold, or that does not exist, has a Problem. An error means that the database has not answered.
func DescribeForStructs(ctx context.Context, dsn string, names []string) (tables []StructTable, err error) {
	err = connected(ctx, dsn, func(conn *pgx.Conn) error {
		tables, err = describeAll(ctx, conn, names)
		return err
	})
	return tables, err
}

// connected calls use with a new connection. Its errors do not repeat the connection string.
func connected(ctx context.Context, dsn string, use func(*pgx.Conn) error) error {
	config, err := pgx.ParseConfig(dsn)
	if err != nil {
		return errors.New("the connection string cannot be read; it is a URL postgres://user@host/database, or words such as host=… dbname=…")
	}
	config.ConnectTimeout = cmp.Or(config.ConnectTimeout, structConnectTimeout)
	config.DefaultQueryExecMode = pgx.QueryExecModeCacheDescribe // named statements do not survive a pooler
	config.RuntimeParams["client_encoding"] = "UTF8"
	for name := range config.RuntimeParams {
		if strings.HasPrefix(name, "pool_") { // the settings of a reader's pool, which the server does not know
			delete(config.RuntimeParams, name)
		}
	}
	conn, err := pgx.ConnectConfig(ctx, config)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close(ctx) }() // it has only read
	if err := use(conn); err != nil {
		return fmt.Errorf("read the catalog: %w", err)
	}
	return nil
}

func describeAll(ctx context.Context, conn *pgx.Conn, names []string) ([]StructTable, error) {
	tables := make([]StructTable, len(names))
	for i, name := range names {
		tables[i].Name = name
		if err := tables[i].read(ctx, conn); err != nil {
			return nil, err
		}
	}
	return tables, nil
}

func (t *StructTable) read(ctx context.Context, conn *pgx.Conn) error {
	_, malformed := ParseName(t.Name)
	described, err := Describe(ctx, conn, t.Name)
	switch {
	case malformed != nil, errors.Is(err, ErrNoTable):
		t.Problem = err.Error()
	case err != nil:
		return err
	case described.CheckIsTable() != nil:
		t.Problem = described.CheckIsTable().Error()
	case described.Key() == nil:
		t.Problem = fmt.Sprintf("table %s has no primary key; add one, or a unique index on NOT NULL columns", t.Name)
	case slices.ContainsFunc(described.Key(), func(name string) bool { return columnOf(described.Column(name)).Kind == "" }):
		t.Problem = fmt.Sprintf("the key of table %s cannot be read; grant SELECT on it, unless its type has no mapping", t.Name)
	default:
		return t.readColumns(ctx, conn, described)
	}
	return nil
}

func (t *StructTable) readColumns(ctx context.Context, conn *pgx.Conn, described *Table) error {
	type details struct {
		Name          string
		Sequence      bool
		Labels        []string
		Length        int
		DomainNotNull bool
		Dimensions    int
	}
	all, err := collect[details](ctx, conn, detailsQuery, described.OID)
	if err != nil {
		return err
	}
	t.described = described
	t.OID, t.Key, t.Indexes = described.OID, described.Key(), described.Indexes
	for i := range described.Columns {
		c, more := &described.Columns[i], details{}
		if at := slices.IndexFunc(all, func(d details) bool { return d.Name == c.Name }); at >= 0 {
			more = all[at]
		}
		field, column := c.Type.Field(c.Name), columnOf(c)
		d := Detail{
			NotNull: c.NotNull || more.DomainNotNull, Computed: c.Default || c.Generated,
			Length: more.Length, Precision: int(field.Precision), Scale: int(field.Scale), Labels: more.Labels, Dimensions: more.Dimensions,
		}
		column.Required, column.Sequence = d.NotNull && !d.Computed, more.Sequence
		t.Columns, t.Details = append(t.Columns, column), append(t.Details, d)
	}
	return nil
}

// columnOf classifies a column by its base type.
func columnOf(c *Column) tablefit.Column {
	column := tablefit.Column{Name: c.Name, Type: c.Type.Name}
	if !c.Type.Supported() || !c.CanSelect {
		return column
	}
	var base string
	base, column.Array = strings.CutSuffix(c.Type.Cast, "[]")
	class, listed := classes[base]
	switch {
	case base == "numeric" && holdsIntegers(c.Type, column.Array):
		class = classes["bigint"]
	case !listed:
		class.kind = tablefit.Text
	}
	column.Kind, column.Bits = class.kind, class.bits
	return column
}

// holdsIntegers reports whether the grid has the values of a numeric, or the elements of an array of them, as integers.
func holdsIntegers(t *Type, array bool) bool {
	if !array {
		return t.Field("").Type == predicate.Int
	}
	var precision int
	_, err := fmt.Sscanf(t.Name, "numeric(%d,0)", &precision)
	return err == nil && precision <= maxIntegerDigits
}

// classes has the types that are not kept as their text, by the name of their base type.
var classes = map[string]struct {
	kind tablefit.Kind
	bits int
}{
	"boolean": {tablefit.Bool, 0}, "smallint": {tablefit.Int, 16}, "integer": {tablefit.Int, 32}, "bigint": {tablefit.Int, 64}, "oid": {tablefit.Int, 64},
	"real": {tablefit.Float, 32}, "double precision": {tablefit.Float, 64}, "numeric": {tablefit.Decimal, 0},
	"uuid": {tablefit.UUID, 0}, "bytea": {tablefit.Bytes, 0}, "jsonb": {tablefit.Document, 0},
	"date": {tablefit.Date, 0}, "time without time zone": {tablefit.TimeOfDay, 0},
	"timestamp without time zone": {tablefit.Time, 0}, "timestamp with time zone": {tablefit.Time, 0},
}
