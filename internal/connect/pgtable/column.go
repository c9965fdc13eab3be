package pgtable

import "context"

// ColumnNumbersQuery yields the name and the number of each column that the table $1 has had, and whether it was dropped.
const ColumnNumbersQuery = `SELECT attname::text, attnum, attisdropped FROM pg_attribute WHERE attrelid = $1 AND attnum > 0`

// columnsStamp changes with every change to a column of the table $1.
const columnsStamp = "SELECT coalesce(string_agg(xmin::text, ' ' ORDER BY attnum), '') FROM pg_attribute WHERE attrelid = to_regclass($1)"

// WriteFactsQuery yields a text that changes with the columns of the table named $1, the current role, whether that may delete
// rows, and the columns with a nondeterministic collation.
const WriteFactsQuery = `SELECT (` + columnsStamp + `), quote_ident(current_user), coalesce(has_table_privilege(to_regclass($1), 'DELETE'), false),
	ARRAY(SELECT attname::text FROM pg_attribute JOIN pg_collation c ON c.oid = attcollation WHERE attrelid = to_regclass($1) AND NOT collisdeterministic)`

// WriteCheckQuery yields the text of [WriteFactsQuery] again, whether row security applies to the table named $1, and whether
// that has triggers, or partitions or children that may have some.
const WriteCheckQuery = `SELECT (` + columnsStamp + `), coalesce(row_security_active(to_regclass($1)), false), EXISTS (
	SELECT FROM pg_class c WHERE oid = to_regclass($1) AND (relhassubclass OR EXISTS (SELECT FROM pg_trigger WHERE tgrelid = c.oid AND NOT tgisinternal)))`

// DeclaredColumn is a column as CREATE TABLE would declare it.
type DeclaredColumn struct {
	Name, Type string
	NotNull    bool
	Filled     bool // by the server, if nobody gives a value
}

// ReadDeclaredColumns returns the columns of the table with a quoted name, and none if it does not exist.
func ReadDeclaredColumns(ctx context.Context, db Querier, table string) ([]DeclaredColumn, error) {
	return collect[DeclaredColumn](ctx, db, `
SELECT attname, format_type(atttypid, atttypmod), attnotnull, atthasdef OR attidentity <> ''
FROM pg_attribute WHERE attrelid = to_regclass($1) AND attnum > 0 AND NOT attisdropped ORDER BY attnum`, table)
}

// TextLength returns the length to which a varchar or char column is limited now, or a negative number. The table's name is quoted.
func TextLength(ctx context.Context, db Querier, table, column string) (length int, err error) {
	// The modifier counts a header of four bytes, and is -1 if there is none.
	err = db.QueryRow(ctx, "SELECT atttypmod - 4 FROM pg_attribute WHERE attrelid = to_regclass($1) AND attname = $2", table, column).Scan(&length)
	return length, err
}

// HasColumn returns an SQL condition on two expressions: the OID of a table, and the name of a column.
func HasColumn(table, column string) string {
	return `EXISTS (SELECT FROM pg_attribute WHERE attrelid = ` + table + ` AND attname = ` + column + ` AND NOT attisdropped)`
}
