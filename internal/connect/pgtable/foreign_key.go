package pgtable

import "context"

const (
	// foreignKeySelect yields ForeignKeyFacts for the condition that follows. It takes no lock on the tables. Columns that not
	// all versions have are read through to_jsonb.
	foreignKeySelect = `
SELECT conrelid, confrelid, conindid, conname::text, (SELECT relname::text FROM pg_class WHERE oid = conrelid), (SELECT relname::text FROM pg_class WHERE oid = confrelid),
	conrelid::regclass::text, confrelid::regclass::text,
	ARRAY(SELECT attname::text FROM unnest(conkey) WITH ORDINALITY k(n, at) JOIN pg_attribute ON attrelid = conrelid AND attnum = n ORDER BY at),
	ARRAY(SELECT attname::text FROM unnest(confkey) WITH ORDINALITY k(n, at) JOIN pg_attribute ON attrelid = confrelid AND attnum = n ORDER BY at),
	confupdtype::text, confdeltype::text, convalidated, confmatchtype = 'f', coalesce((to_jsonb(c)->>'conenforced')::bool, true),
	coalesce(NOT to_jsonb(conkey) <@ nullif(to_jsonb(c)->'confdelsetcols', 'null'), false), conparentid <> 0,
	((SELECT bool_and(has_column_privilege(confrelid, n, 'SELECT')) FROM unnest(confkey) n)
		AND (SELECT bool_and(has_column_privilege(conrelid, n, 'SELECT')) FROM unnest(conkey) n)) IS TRUE,
	has_schema_privilege(connamespace, 'USAGE') IS TRUE
FROM pg_constraint c WHERE contype = 'f' AND `

	// foreignKeysQuery has the foreign keys from and to the tables $1. The copy for a partition is left out unless that partition
	// is all that the caller has.
	foreignKeysQuery = foreignKeySelect + `(conrelid = ANY ($1) OR confrelid = ANY ($1)) AND NOT EXISTS (
	SELECT FROM pg_constraint p WHERE p.oid = c.conparentid AND CASE WHEN p.conrelid = c.conrelid THEN c.confrelid ELSE c.conrelid END <> ALL ($1))
ORDER BY 4, 1`

	clearsReferenceQuery = `
WITH RECURSIVE deleted AS (
	SELECT oid FROM unnest($1::oid[]) oid UNION SELECT conrelid FROM deleted d JOIN pg_constraint ON confrelid = d.oid AND confdeltype = 'c'
) SELECT EXISTS (SELECT FROM deleted d JOIN pg_constraint ON confrelid = d.oid AND confdeltype IN ('n', 'd') WHERE conrelid = ANY ($2))`
)

// Action is what a foreign key does when a parent is updated or deleted, as the catalog's letter.
type Action string

// These actions change the rows that refer to the parent. The others refuse.
const (
	Cascade    Action = "c"
	SetNull    Action = "n"
	SetDefault Action = "d"
)

var changingActions = map[Action]string{Cascade: "CASCADE", SetNull: "SET NULL", SetDefault: "SET DEFAULT"}

// Changes reports whether the action changes rows.
func (a Action) Changes() bool { return a.SQL() != "" }

// SQL returns the words for an action that changes rows, and "" for the others.
func (a Action) SQL() string { return changingActions[a] }

// ForeignKeyFacts is about a foreign key from Table to Parent.
type ForeignKeyFacts struct {
	Table, Parent, Index        uint32
	Name, TableName, ParentName string
	// TableSQL and ParentSQL are quoted, and have a schema unless that is in the search path.
	TableSQL, ParentSQL        string
	Columns, ParentColumns     []string
	OnUpdate, OnDelete         Action
	Valid, MatchFull, Enforced bool
	SetsSome                   bool // OnDelete sets only some of Columns
	Copy                       bool // of another, for a partition on either side
	// CanSelect says that the current role may read the columns on both sides, and CanUseSchema that it may use the schema of Table.
	CanSelect, CanUseSchema bool
}

// ForeignKeysFrom returns the foreign keys of some tables, in the order of their OIDs.
func ForeignKeysFrom(ctx context.Context, db Querier, tables ...uint32) ([]ForeignKeyFacts, error) {
	return collect[ForeignKeyFacts](ctx, db, foreignKeySelect+`conrelid = ANY ($1) ORDER BY c.oid`, tables)
}

// ForeignKeysBetween returns the foreign keys from one table to another. The names are quoted.
func ForeignKeysBetween(ctx context.Context, db Querier, table, parent string) ([]ForeignKeyFacts, error) {
	return collect[ForeignKeyFacts](ctx, db, foreignKeySelect+`conrelid = to_regclass($1) AND confrelid = to_regclass($2)`, table, parent)
}

// ForeignKeysActingOnDelete returns all foreign keys of the database whose OnDelete changes rows, without copies, in the order of their OIDs.
func ForeignKeysActingOnDelete(ctx context.Context, db Querier) ([]ForeignKeyFacts, error) {
	return collect[ForeignKeyFacts](ctx, db, foreignKeySelect+`conparentid = 0 AND confdeltype IN ('c', 'n', 'd') ORDER BY c.oid`)
}

// ClearsReference reports whether a delete from some tables, with its cascades, can set a reference in one of the referring tables.
func ClearsReference(ctx context.Context, db Querier, deleted, referring []uint32) (clears bool, err error) {
	err = db.QueryRow(ctx, clearsReferenceQuery, deleted, referring).Scan(&clears)
	return clears, err
}
