package pgtable

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/spacegrid/spacegrid/internal/encoding/sqltype"
)

// ErrNoTable is returned when the database has no table or view of the given name.
var ErrNoTable = errors.New("does not exist")

// Settings are the session parameters under which PostgreSQL prints values as this package expects.
// Copy them into the RuntimeParams of a connection, or run [SetLocal] behind a pooler.
var Settings = map[string]string{
	"client_encoding": "UTF8", "DateStyle": "ISO", "IntervalStyle": "iso_8601", "TimeZone": "UTC",
	"extra_float_digits": "3", "bytea_output": "hex", "lc_monetary": "C",
}

// SetLocal returns a statement that applies [Settings] to the current transaction.
func SetLocal() string {
	var calls []string
	for _, name := range slices.Sorted(maps.Keys(Settings)) {
		calls = append(calls, fmt.Sprintf("set_config('%s', '%s', true)", name, Settings[name]))
	}
	return "SELECT " + strings.Join(calls, ", ")
}

// Table is what the catalog says about a table or a view.
type Table struct {
	OID          uint32
	Schema, Name string
	// Kind is pg_class.relkind: 'r' for a table, 'p' for a partitioned table, 'v' for a view.
	Kind byte
	// ReplicaIdentity is pg_class.relreplident: 'd' (the primary key), 'n' (nothing), 'f' (the full
	// row) or 'i' (the index marked Identity).
	ReplicaIdentity byte
	Columns         []Column
	// Indexes are the valid B-tree and hash indexes on plain columns that cover all rows. The
	// primary key comes first.
	Indexes []Index
	// Rows is the planner's estimate, or -1 if the table was never analyzed. Bytes is the size on
	// disk without indexes. Both include the partitions of a partitioned table.
	Rows, Bytes int64
}

// Column is a column of a table.
type Column struct {
	Name string
	Type *Type
	// NotNull is set if the column itself forbids NULL.
	NotNull bool
	// Default is set if an INSERT that omits the column fills it in, from a default of the column
	// or its domain, or from an identity sequence.
	Default bool
	// Generated is set for a column that is computed from others. It cannot be written, and
	// logical replication does not send it.
	Generated bool
	// AlwaysIdentity is set for GENERATED ALWAYS AS IDENTITY: an UPDATE cannot set the column.
	AlwaysIdentity bool
	// CanSelect, CanInsert and CanUpdate are the privileges of the current role.
	CanSelect, CanInsert, CanUpdate bool

	collation sqltype.Mark // empty for a type without one
}

// Index is an index of a table.
type Index struct {
	Name            string
	Columns         []string
	Primary, Unique bool
	// Identity is set if the index was chosen with REPLICA IDENTITY USING INDEX.
	Identity bool
	// Ordered is set for a B-tree.
	Ordered bool
}

const (
	tableQuery = `
SELECT c.oid, n.nspname::text, c.relname::text, c.relkind, c.relreplident,
	coalesce(sum(p.reltuples::bigint) FILTER (WHERE p.reltuples >= 0 AND p.relkind <> 'p'), -1)::bigint,
	coalesce(sum(pg_table_size(p.oid)), 0)::bigint
FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
JOIN pg_class p ON p.oid = c.oid OR p.oid IN (SELECT relid FROM pg_partition_tree(to_regclass($1)))
WHERE c.oid = to_regclass($1) AND c.relkind IN ('r', 'p', 'v', 'm', 'f') GROUP BY 1, 2, 3, 4, 5`

	columnsQuery = `
SELECT attname::text, atttypid, atttypmod, attnotnull,
	attgenerated = '' AND (atthasdef OR attidentity <> '' OR t.typdefaultbin IS NOT NULL), attgenerated <> '', attidentity = 'a',
	has_column_privilege(attrelid, attnum, 'SELECT'), has_column_privilege(attrelid, attnum, 'INSERT'),
	has_column_privilege(attrelid, attnum, 'UPDATE'), (` + collationSelect + `attcollation)
FROM pg_attribute JOIN pg_type t ON t.oid = atttypid WHERE attrelid = to_regclass($1) AND attnum > 0 AND NOT attisdropped ORDER BY attnum`

	indexesQuery = `
SELECT c.relname::text,
	ARRAY(SELECT attname::text FROM unnest(indkey) WITH ORDINALITY k(num, at)
		JOIN pg_attribute ON attrelid = indrelid AND attnum = num WHERE at <= indnkeyatts ORDER BY at),
	indisprimary, indisunique, indisreplident, amname = 'btree'
FROM pg_index JOIN pg_class c ON c.oid = indexrelid JOIN pg_am am ON am.oid = c.relam
WHERE indrelid = to_regclass($1) AND indisvalid AND indexprs IS NULL AND indpred IS NULL AND amname IN ('btree', 'hash')
ORDER BY NOT indisprimary, 1`

	// typeSelect describes the types with modifiers in a relation x.
	typeSelect = `
SELECT x.oid, x.modifier, format_type(t.oid, x.modifier), format_type(t.oid, -1), t.typname::text, t.typnamespace = 'pg_catalog'::regnamespace,
	t.typtype, t.typbasetype, t.typtypmod, CASE WHEN t.typinput = 'array_in'::regproc THEN t.typelem ELSE 0 END, t.typdelim,
	ARRAY(SELECT enumlabel::text FROM pg_enum WHERE enumtypid = t.oid ORDER BY enumsortorder)
FROM x JOIN pg_type t ON t.oid = x.oid`

	typeQuery        = `WITH x(oid, modifier) AS (SELECT $1::oid, $2::integer)` + typeSelect
	columnTypesQuery = `WITH x(oid, modifier) AS (SELECT DISTINCT atttypid, atttypmod FROM pg_attribute WHERE attrelid = to_regclass($1) AND attnum > 0)` + typeSelect
)

// typeRow is a row of typeSelect.
type typeRow struct {
	OID                uint32
	Modifier           int32
	Name, Cast, Simple string
	Builtin            bool
	Class              byte
	Base               uint32
	BaseModifier       int32
	Element            uint32
	Delimiter          byte
	Labels             []string
}

// Describe reads a table or a view from the catalog. [ParseName] says how the name is read. Columns
// of a type without a mapping are described too; [NewCodec] refuses them.
func Describe(ctx context.Context, db Querier, name string) (*Table, error) {
	parts, err := ParseName(name)
	if err != nil {
		return nil, err
	}
	t, err := describe(ctx, db, parts.Sanitize())
	switch {
	case errors.Is(err, pgx.ErrNoRows):
		return nil, fmt.Errorf("table %s %w; names are case-sensitive, and need their schema unless it is in the search path", name, ErrNoTable)
	case err != nil:
		return nil, fmt.Errorf("describe table %s: %w", name, err)
	}
	return t, nil
}

// describe takes one round trip, and further ones for the types behind domains and arrays.
func describe(ctx context.Context, db Querier, quoted string) (*Table, error) {
	t, b := &Table{}, &pgx.Batch{}
	var types []typeRow
	exists := true
	b.Queue(tableQuery, quoted).QueryRow(func(row pgx.Row) error {
		err := row.Scan(&t.OID, &t.Schema, &t.Name, &t.Kind, &t.ReplicaIdentity, &t.Rows, &t.Bytes)
		if exists = !errors.Is(err, pgx.ErrNoRows); exists {
			return err
		}
		return nil // an error would make the driver drop its prepared statements
	})
	b.Queue(columnsQuery, quoted).Query(func(rows pgx.Rows) (err error) {
		t.Columns, err = pgx.CollectRows(rows, func(row pgx.CollectableRow) (Column, error) {
			c := Column{Type: &Type{}}
			var collation pgtype.Text
			err := row.Scan(&c.Name, &c.Type.OID, &c.Type.Modifier, &c.NotNull, &c.Default, &c.Generated, &c.AlwaysIdentity, &c.CanSelect, &c.CanInsert, &c.CanUpdate, &collation)
			c.collation = sqltype.Mark(collation.String)
			return c, err
		})
		return err
	})
	collectInto(b.Queue(indexesQuery, quoted), &t.Indexes)
	collectInto(b.Queue(columnTypesQuery, quoted), &types)
	if err := db.SendBatch(ctx, b).Close(); err != nil {
		return nil, err
	}
	if !exists {
		return nil, pgx.ErrNoRows
	}
	err := t.resolveTypes(ctx, db, types)
	return t, err
}

// DescribeQuery describes the result of a query, without running it, as a table that has no name
// and no indexes.
func DescribeQuery(ctx context.Context, conn *pgx.Conn, query string) (*Table, error) {
	described, err := conn.PgConn().Prepare(ctx, "", query, nil)
	if err != nil {
		return nil, fmt.Errorf("describe the query: %w", err)
	}
	t := &Table{Rows: -1}
	for _, f := range described.Fields {
		if t.Column(f.Name) != nil {
			return nil, fmt.Errorf("the query has two columns named %s; rename one with AS", f.Name)
		}
		var collation pgtype.Text
		if err := conn.QueryRow(ctx, resultCollationQuery, f.TableOID, int16(f.TableAttributeNumber), f.DataTypeOID).Scan(&collation); err != nil {
			return nil, fmt.Errorf("collation of column %s: %w", f.Name, err)
		}
		t.Columns = append(t.Columns, Column{
			Name: f.Name, Type: &Type{OID: f.DataTypeOID, Modifier: f.TypeModifier}, CanSelect: true, collation: sqltype.Mark(collation.String),
		})
	}
	err = t.resolveTypes(ctx, conn, nil)
	return t, err
}

// resolveTypes completes the types of the columns, of which only OID and Modifier are set. It asks for those
// that are not in read.
func (t *Table) resolveTypes(ctx context.Context, db Querier, read []typeRow) error {
	known := map[[2]int64]*Type{}
	for i := range t.Columns {
		c := &t.Columns[i]
		id := [2]int64{int64(c.Type.OID), int64(c.Type.Modifier)}
		if known[id] == nil {
			resolved, err := resolveType(ctx, db, read, c.Type.OID, c.Type.Modifier)
			if err != nil {
				return fmt.Errorf("type of column %s: %w", c.Name, err)
			}
			known[id] = resolved
		}
		c.Type = known[id]
	}
	return nil
}

func resolveType(ctx context.Context, db Querier, read []typeRow, oid uint32, modifier int32) (*Type, error) {
	r, err := findType(ctx, db, read, oid, modifier)
	t := &Type{OID: oid, Modifier: modifier, Name: r.Name, Cast: r.Cast, delimiter: r.Delimiter}
	name, builtin, class, base, baseModifier, element := r.Simple, r.Builtin, r.Class, r.Base, r.BaseModifier, r.Element
	switch {
	case err != nil:
		return nil, err
	case class == 'd':
		b, err := resolveType(ctx, db, read, base, baseModifier)
		if err != nil {
			return nil, err
		}
		t.Cast, t.kind, t.length, t.decimal, t.element = b.Cast, b.kind, b.length, b.decimal, b.element
		t.limit, t.sql, t.mark, t.form = b.limit, b.sql, b.mark, b.form
		t.rule, t.indexBytes, t.domain = b.rule, b.indexBytes, true
	case element != 0:
		if t.element, err = resolveType(ctx, db, read, element, modifier); err != nil {
			return nil, err
		}
		if t.element.Supported() {
			t.kind, t.sql = kindArray, listOf(t.element)
			if t.element.rule != "" && !t.element.domain {
				t.rule = t.element.rule + "[]"
			}
			if t.sql.Comparable() {
				t.mark = t.element.mark
			}
		}
	case class == 'c', class == 'p':
		// Composite and pseudo types have no mapping.
	case builtin && class == 'b':
		t.limit, t.form = builtinLimit(name, modifier), builtinForm(name, modifier)
		switch t.kind = builtinKind(name, modifier); t.kind {
		case kindText:
			t.length = max(0, int(modifier)-4) // the modifier counts a header of four bytes
		case kindNumeric:
			t.decimal = decimalType(modifier)
		}
	case class == 'e':
		t.kind, t.form = kindOther, formText
	default:
		t.kind = kindOther // ranges and the types of extensions
	}
	if class != 'd' && element == 0 {
		t.sql, t.mark = sqlTypeOf(&r, t.kind), markOf(&r, t.kind)
		t.rule, t.indexBytes = ruleOf(&r, t.kind), storedBytes(&r, t.kind)
	}
	return t, nil
}

func findType(ctx context.Context, db Querier, read []typeRow, oid uint32, modifier int32) (typeRow, error) {
	if at := slices.IndexFunc(read, func(r typeRow) bool { return r.OID == oid && r.Modifier == modifier }); at >= 0 {
		return read[at], nil
	}
	rows, err := db.Query(ctx, typeQuery, oid, modifier)
	if err != nil {
		return typeRow{}, err
	}
	return pgx.CollectOneRow(rows, pgx.RowToStructByPos[typeRow])
}

// SQL returns the table's name with its schema, quoted for a statement.
func (t *Table) SQL() string { return pgx.Identifier{t.Schema, t.Name}.Sanitize() }

// String names the table for messages.
func (t *Table) String() string {
	switch t.Schema {
	case "":
		return "the query"
	case "public":
		return "table " + t.Name
	}
	return "table " + t.Schema + "." + t.Name
}

// Column returns the column of that name, or nil.
func (t *Table) Column(name string) *Column {
	if i := slices.IndexFunc(t.Columns, func(c Column) bool { return c.Name == name }); i >= 0 {
		return &t.Columns[i]
	}
	return nil
}

// Key returns the columns of the primary key, or else those of the first unique index whose columns
// are all NOT NULL. It returns nil if there is neither.
func (t *Table) Key() []string {
	for _, x := range t.Indexes {
		if x.Unique && !slices.ContainsFunc(x.Columns, func(name string) bool { return !t.Column(name).NotNull }) {
			return x.Columns
		}
	}
	return nil
}

// Unique reports whether an index guarantees that no two rows agree in all these columns.
func (t *Table) Unique(columns []string) bool {
	return slices.ContainsFunc(t.Indexes, func(x Index) bool {
		return x.Unique && !slices.ContainsFunc(x.Columns, func(name string) bool { return !slices.Contains(columns, name) })
	})
}

// SQL returns the column's name, quoted for a statement.
func (c *Column) SQL() string { return pgx.Identifier{c.Name}.Sanitize() }
