package pgtable

// namedTree is TreeQuery for the table whose quoted name is in a column called name.
const namedTree = `(WITH RECURSIVE tree(oid) AS (SELECT to_regclass(name)::oid UNION SELECT inhrelid FROM pg_inherits JOIN tree ON inhparent = tree.oid) TABLE tree)`

// OwnedVersionsQuery fingerprints the columns, their types, the files, the triggers and the rules of each table in $1.
const OwnedVersionsQuery = `
SELECT md5(concat(` + ColumnsVersion + `,
	(SELECT string_agg(concat(' ', t.xmin), '' ORDER BY attnum) FROM pg_attribute JOIN pg_type t ON t.oid = atttypid WHERE attrelid = to_regclass(name) AND attnum > 0),
	(SELECT string_agg(concat(' ', relfilenode, relhasrules), '' ORDER BY oid) FROM pg_class WHERE oid IN ` + namedTree + `),
	(SELECT string_agg(concat(' ', t.xmin, ':', p.xmin), '' ORDER BY t.oid) FROM pg_trigger t JOIN pg_proc p ON p.oid = tgfoid
		WHERE NOT tgisinternal AND tgrelid IN ` + namedTree + `),
	(SELECT string_agg(concat(' ', xmin), '' ORDER BY oid) FROM pg_enum)))
FROM unnest($1::text[]) WITH ORDINALITY AS tables(name, at) ORDER BY at`

// OwnedTableQuery yields the identity of the table named $1, its ColumnsVersion, a digest of its files, and whether it has rules.
// The identity begins with "known" if the role may see the server's identifier.
const OwnedTableQuery = `
SELECT concat_ws(':', CASE WHEN has_function_privilege('pg_control_system()', 'EXECUTE') THEN 'known' END,
		(SELECT oid FROM pg_database WHERE datname = current_database()), to_regclass(name)::oid),
	` + ColumnsVersion + `,
	(SELECT left(md5(coalesce(string_agg(relfilenode::text, ' ' ORDER BY oid), '')), 16) FROM pg_class WHERE oid IN ` + namedTree + `),
	EXISTS (SELECT FROM pg_class WHERE relhasrules AND oid IN ` + namedTree + `)
FROM (SELECT $1::text) AS tables(name)`

// OwnedColumnsQuery describes the columns of table $1.
const OwnedColumnsQuery = `
SELECT attname::text, a.xmin::text, ` + enumLabels + `, ` + constantExpression + `
FROM pg_attribute a JOIN pg_type t ON t.oid = atttypid LEFT JOIN pg_attrdef ON (adrelid, adnum) = (attrelid, attnum),
	LATERAL (SELECT coalesce(adbin, typdefaultbin)) AS d(tree)
WHERE attrelid = $1 AND attnum > 0 AND NOT attisdropped`

// OwnedColumn is a row of OwnedColumnsQuery.
type OwnedColumn struct {
	Name, Version string
	Labels        []string
	Constant      string // the expression of the default, or empty
}

// PassiveQuery returns a query that reports for each table named in $2 whether only a sink's statements change its rows in that
// sink's transactions. written selects the OIDs of the sink's tables. Code may write any table, so none is passive if one of those
// has a trigger, a rule or a default that calls a volatile function of the user's, or if an action of a foreign key leads to a table
// that the sink does not know. Other encodings than the listed ones have characters that do not survive the conversion.
func PassiveQuery(written string) string {
	return `
WITH RECURSIVE family(oid) AS (` + written + ` UNION SELECT inhrelid FROM pg_inherits JOIN family ON inhparent = family.oid),
actions AS (SELECT conrelid, confrelid FROM pg_constraint WHERE contype = 'f' AND (confdeltype IN ('c', 'n', 'd') OR confupdtype IN ('c', 'n', 'd')))
SELECT getdatabaseencoding() IN ('UTF8', 'LATIN1', 'SQL_ASCII')
	AND NOT EXISTS (SELECT FROM pg_trigger WHERE tgrelid IN (TABLE family) AND NOT tgisinternal AND tgenabled <> 'D')
	AND NOT EXISTS (SELECT FROM pg_class WHERE oid IN (TABLE family) AND relhasrules)
	AND NOT EXISTS (SELECT FROM actions WHERE confrelid IN (TABLE family) AND conrelid NOT IN (TABLE family))
	AND NOT EXISTS (SELECT FROM pg_attrdef d JOIN pg_depend ON classid = 'pg_attrdef'::regclass AND objid = d.oid AND refclassid = 'pg_proc'::regclass
		JOIN pg_proc p ON p.oid = refobjid JOIN pg_language l ON l.oid = prolang
		WHERE adrelid IN (TABLE family) AND provolatile = 'v' AND lanname NOT IN ('c', 'internal'))
	AND EXISTS (SELECT FROM pg_class WHERE oid = to_regclass(name) AND NOT (relhassubclass OR relispartition OR relrowsecurity) AND relkind = 'r'
		AND oid NOT IN (SELECT conrelid FROM actions))
FROM unnest($2::text[]) WITH ORDINALITY AS tables(name, at) ORDER BY at`
}
