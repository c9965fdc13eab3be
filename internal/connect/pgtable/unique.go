package pgtable

import "context"

// inIndex is the condition that the row of pg_index looks at the row of pg_attribute, also in an expression or a predicate.
const inIndex = `(attnum = ANY (indkey) OR EXISTS (
	SELECT FROM pg_depend WHERE classid = 'pg_class'::regclass AND objid = indexrelid AND refobjid = attrelid AND refobjsubid = attnum))`

// SpanningQuery returns the columns $2 of table $1 that a unique index, an exclusion constraint or a foreign key looks at, with
// the name of one such.
const SpanningQuery = TreeQuery + `
SELECT attname::text, min(name) FROM tree JOIN pg_attribute ON attrelid = tree.oid AND attname = ANY ($2::text[]), LATERAL (
	SELECT conname::text FROM pg_constraint WHERE contype = 'f' AND (conrelid = attrelid AND attnum = ANY (conkey) OR confrelid = attrelid AND attnum = ANY (confkey))
	UNION ALL SELECT indexrelid::regclass::text FROM pg_index WHERE indrelid = attrelid AND (indisunique OR indisexclusion) AND ` + inIndex + `
) AS spanning(name) GROUP BY 1 ORDER BY 1`

// HasUniqueIndex reports whether the table with a quoted name has an index on exactly these columns that ON CONFLICT can use.
func HasUniqueIndex(ctx context.Context, db Querier, table string, columns []string) (has bool, err error) {
	err = db.QueryRow(ctx, `
SELECT EXISTS (
	SELECT FROM pg_index i
	WHERE i.indrelid = to_regclass($1) AND i.indisunique AND i.indisvalid AND i.indimmediate
		AND i.indpred IS NULL AND i.indexprs IS NULL AND i.indnkeyatts = cardinality($2::text[])
		AND $2::text[] @> (SELECT array_agg(a.attname::text) FROM pg_attribute a
			WHERE a.attrelid = i.indrelid AND a.attnum = ANY (i.indkey[0:i.indnkeyatts - 1])))`, table, columns).Scan(&has)
	return has, err
}

// UniqueIndex is a unique index in the words of SQL.
type UniqueIndex struct {
	Terms []string // columns or expressions
	Where string
	// Immediate says that its constraint is not deferrable.
	Immediate bool
}

// ReadUniqueIndexes returns all unique indexes of a table.
func ReadUniqueIndexes(ctx context.Context, db Querier, table uint32) ([]UniqueIndex, error) {
	return collect[UniqueIndex](ctx, db, `
SELECT ARRAY(SELECT pg_get_indexdef(indexrelid, k, false) FROM generate_series(1, indnkeyatts) k),
	coalesce(pg_get_expr(indpred, indrelid), 'true'), indimmediate
FROM pg_index WHERE indrelid = $1 AND indisunique`, table)
}

// UniqueColumn is a column that a unique index looks at.
type UniqueColumn struct {
	Name, Type      string
	NotNull, Refers bool // Refers: by a foreign key
}

// ReadUniqueColumns returns the unique columns of a table to which no foreign key refers.
func ReadUniqueColumns(ctx context.Context, db Querier, table uint32) ([]UniqueColumn, error) {
	return collect[UniqueColumn](ctx, db, `
SELECT attname, format_type(atttypid, atttypmod), attnotnull,
	EXISTS (SELECT FROM pg_constraint WHERE contype = 'f' AND conrelid = attrelid AND attnum = ANY (conkey))
FROM pg_attribute WHERE attrelid = $1
	AND NOT EXISTS (SELECT FROM pg_constraint WHERE confrelid = attrelid AND attnum = ANY (confkey))
	AND EXISTS (SELECT FROM pg_index WHERE indrelid = attrelid AND indisunique AND `+inIndex+`)`, table)
}
