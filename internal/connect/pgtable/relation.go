package pgtable

import "context"

// NamedRelations is a subquery with the oid of each relation and its name, quoted and with its schema, as qualified.
const NamedRelations = `(SELECT c.oid, quote_ident(nspname) || '.' || quote_ident(relname) AS qualified FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace)`

// RightsQuery yields whether the current role owns the table $1, may delete its rows, and is subject to its row security.
const RightsQuery = `
SELECT pg_has_role(relowner, 'USAGE'), has_table_privilege(oid, 'DELETE'), row_security_active(oid) FROM pg_class WHERE oid = $1`

// KindUnlessTable says what the relation with a quoted name is, such as "a view", or returns "" for a table.
func KindUnlessTable(ctx context.Context, db Querier, name string) (kind string, err error) {
	err = db.QueryRow(ctx, `
SELECT CASE relkind WHEN 'r' THEN '' WHEN 'p' THEN '' WHEN 'v' THEN 'a view' WHEN 'm' THEN 'a materialized view'
	WHEN 'f' THEN 'a foreign table' ELSE 'something else' END
FROM pg_class WHERE oid = to_regclass($1)`, name).Scan(&kind)
	return kind, err
}
