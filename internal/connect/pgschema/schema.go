// Package pgschema reads the tables of a PostgreSQL database for Go structs: to compare a struct with its table, and to write one.
// It reads only the catalog, through a connection that lasts for one call.
package pgschema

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
	"github.com/spacegrid/spacegrid/internal/connect/pgtable"
	"github.com/spacegrid/spacegrid/internal/entry/tablefit"
)

// connectTimeout applies unless the connection string has its own. A member whose database is away starts this much later.
const connectTimeout = 3 * time.Second

const (
	// detailsQuery has what pgtable.Describe lacks for each column of the table $1: whether it takes its values from a
	// sequence, the labels of its enum, and the length of its varchar.
	detailsQuery = `
SELECT attname::text, attidentity <> '' OR coalesce(pg_get_expr(adbin, adrelid) ~ '^nextval\(''.*''::regclass\)$', false),
	ARRAY(SELECT enumlabel::text FROM pg_enum WHERE enumtypid IN (atttypid, typbasetype) ORDER BY enumsortorder),
	CASE WHEN atttypid IN ('varchar'::regtype, 'bpchar'::regtype) THEN greatest(atttypmod - 4, 0) ELSE 0 END, typnotnull
FROM pg_attribute JOIN pg_type t ON t.oid = atttypid LEFT JOIN pg_attrdef ON adrelid = attrelid AND adnum = attnum
WHERE attrelid = $1 AND attnum > 0 AND NOT attisdropped`

	// rowsQuery estimates the rows of the table $1 and its partitions. The counter covers one that was never analyzed.
	rowsQuery = `
WITH RECURSIVE tree(oid) AS (SELECT $1::oid UNION SELECT inhrelid FROM pg_inherits JOIN tree ON inhparent = tree.oid)
SELECT coalesce(sum(greatest(reltuples::bigint, pg_stat_get_live_tuples(oid))), 0)::bigint FROM tree JOIN pg_class USING (oid) WHERE relkind = 'r'`

	// listQuery lists the tables and views of users, without partitions, each as pgtable.ParseName reads it.
	listQuery = `
SELECT CASE WHEN relname ~ '[."]' OR nspname ~ '[."]' THEN format('"%s"."%s"', replace(nspname, '"', '""'), replace(relname, '"', '""'))
	WHEN pg_table_is_visible(c.oid) THEN relname::text ELSE nspname || '.' || relname END
FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
WHERE relkind IN ('r', 'p', 'v', 'm', 'f') AND NOT relispartition AND nspname !~ '^pg_' AND nspname NOT IN ('information_schema', 'spacegrid')
	AND NOT EXISTS (SELECT FROM pg_depend WHERE classid = 'pg_class'::regclass AND objid = c.oid AND deptype = 'e')
ORDER BY NOT pg_table_is_visible(c.oid), nspname, relname`
)

// Table is a table with all that the tags of a struct can declare.
type Table struct {
	tablefit.Table
	// Name is the one that it was asked for by.
	Name string
	OID  uint32
	// Details has an item for each of Columns.
	Details []Detail
	Indexes []pgtable.Index
	// Only Schema sets these.
	ForeignKeys []ForeignKey
	Checks      []Check
	StructDetails
	// Rows is the estimate of the table's statistics.
	Rows int64

	described *pgtable.Table
	storage   pgtable.Storage
}

// Detail is what a tablefit.Column leaves out.
type Detail struct {
	NotNull bool
	// Computed says that the database gives the column a value: it has a default, or is generated.
	Computed bool
	// Length limits a text, and Precision and Scale a decimal. 0 is no limit.
	Length, Precision, Scale int
	Labels                   []string // of an enum
}

// Describe returns the tables of some names, in their order. One that no space can hold, or that does not exist, has a Problem.
// An error means that the database has not answered.
func Describe(ctx context.Context, dsn string, names []string) (tables []Table, err error) {
	err = connected(ctx, dsn, func(conn *pgx.Conn) error {
		tables, err = describeAll(ctx, conn, names)
		return err
	})
	return tables, err
}

// Schema is Describe with foreign keys, checks and sizes. Without names, it returns all tables and views of the database.
func Schema(ctx context.Context, dsn string, names []string) (tables []Table, err error) {
	err = connected(ctx, dsn, func(conn *pgx.Conn) error {
		if len(names) == 0 {
			if names, err = collect(ctx, conn, pgx.RowTo[string], listQuery); err != nil {
				return err
			}
		}
		tables, err = describeAll(ctx, conn, names)
		for i := 0; err == nil && i < len(tables); i++ {
			if err = cmp.Or(tables[i].readStorage(ctx, conn), tables[i].readConstraints(ctx, conn)); err == nil {
				err = conn.QueryRow(ctx, rowsQuery, tables[i].OID).Scan(&tables[i].Rows)
			}
		}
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
	config.ConnectTimeout = cmp.Or(config.ConnectTimeout, connectTimeout)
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

func collect[T any](ctx context.Context, conn *pgx.Conn, scan pgx.RowToFunc[T], query string, args ...any) ([]T, error) {
	rows, err := conn.Query(ctx, query, args...)
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, scan)
}

func describeAll(ctx context.Context, conn *pgx.Conn, names []string) ([]Table, error) {
	tables := make([]Table, len(names))
	for i, name := range names {
		tables[i].Name = name
		if err := tables[i].read(ctx, conn); err != nil {
			return nil, err
		}
	}
	return tables, nil
}

func (t *Table) read(ctx context.Context, conn *pgx.Conn) error {
	_, malformed := pgtable.ParseName(t.Name)
	described, err := pgtable.Describe(ctx, conn, t.Name)
	switch {
	case malformed != nil, errors.Is(err, pgtable.ErrNoTable):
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

func (t *Table) readColumns(ctx context.Context, conn *pgx.Conn, described *pgtable.Table) error {
	type details struct {
		Name          string
		Sequence      bool
		Labels        []string
		Length        int
		DomainNotNull bool
	}
	all, err := collect(ctx, conn, pgx.RowToStructByPos[details], detailsQuery, described.OID)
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
			Length: more.Length, Precision: int(field.Precision), Scale: int(field.Scale), Labels: more.Labels,
		}
		column.Required, column.Sequence = d.NotNull && !d.Computed, more.Sequence
		t.Columns, t.Details = append(t.Columns, column), append(t.Details, d)
	}
	return nil
}

// columnOf classifies a column by its base type.
func columnOf(c *pgtable.Column) tablefit.Column {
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
func holdsIntegers(t *pgtable.Type, array bool) bool {
	if !array {
		return t.Field("").Type == predicate.Int
	}
	var precision int
	_, err := fmt.Sscanf(t.Name, "numeric(%d,0)", &precision)
	return err == nil && precision <= maxIntegerDigits
}

// maxIntegerDigits is the precision up to which every whole numeric fits an int64.
const maxIntegerDigits = 18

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
