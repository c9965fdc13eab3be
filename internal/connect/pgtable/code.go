package pgtable

import "github.com/jackc/pgx/v5"

// The queries of this file read the whole database, so they yield nothing unless it has a trigger or a rule. They take no
// lock on tables: what a rule, a view or a function's parsed body uses comes from pg_depend.
const (
	hasCode = `(EXISTS (SELECT FROM pg_trigger WHERE NOT tgisinternal) OR EXISTS (SELECT FROM pg_rewrite WHERE oid >= ` + firstUserOID + ` AND ev_type <> '1'))`

	writableRelation = `c.oid >= ` + firstUserOID + ` AND relkind IN ('r', 'p', 'v', 'f') AND relpersistence <> 't'`
	changingKey      = `contype = 'f' AND (confdeltype IN ('c', 'n', 'd') OR confupdtype IN ('c', 'n', 'd'))`

	// These begin a subquery for the OIDs that an object uses. The name of its catalog follows.
	usedFunctions = `SELECT refobjid FROM pg_depend WHERE refclassid = 'pg_proc'::regclass AND classid = `
	usedRelations = `SELECT refobjid FROM pg_depend WHERE refclassid = 'pg_class'::regclass AND classid = `

	// codeVersion changes with the results of the queries below, except for triggers, which its users cover.
	codeVersion = `CASE WHEN ` + hasCode + ` THEN md5(concat(
		ARRAY(SELECT concat(oid, ':', xmin) FROM pg_proc WHERE oid >= ` + firstUserOID + ` ORDER BY oid),
		ARRAY(SELECT concat(oid, ':', relname) FROM pg_class c WHERE ` + writableRelation + ` ORDER BY oid),
		ARRAY(SELECT concat(oid, ':', xmin) FROM pg_rewrite WHERE oid >= ` + firstUserOID + ` ORDER BY oid),
		ARRAY(SELECT concat(oid, ':', xmin) FROM pg_constraint WHERE oid >= ` + firstUserOID + ` AND contype IN ('c', 'f') ORDER BY oid),
		ARRAY(SELECT oid FROM pg_attrdef ORDER BY oid),
		ARRAY(SELECT concat(inhrelid, ':', inhparent) FROM pg_inherits ORDER BY 1))) END`

	functionFactsQuery = `
SELECT p.oid, proname::text, lanname::text, coalesce(prosrc, ''), coalesce(probin, ''), provolatile = 'v' OR prorettype = 'trigger'::regtype,
	ARRAY(` + usedFunctions + `'pg_proc'::regclass AND objid = p.oid), ARRAY(` + usedRelations + `'pg_proc'::regclass AND objid = p.oid)
FROM pg_proc p JOIN pg_language l ON l.oid = prolang
WHERE ` + hasCode + ` AND (p.oid >= ` + firstUserOID + ` OR p.oid IN (SELECT tgfoid FROM pg_trigger WHERE NOT tgisinternal)) ORDER BY 1`

	relationFactsQuery = `
WITH cascades AS (SELECT confrelid AS id, array_agg(conrelid) AS children FROM pg_constraint WHERE ` + changingKey + ` GROUP BY 1)
SELECT c.oid, relname::text, ARRAY(SELECT inhrelid FROM pg_inherits WHERE inhparent = c.oid UNION SELECT inhparent FROM pg_inherits WHERE inhrelid = c.oid),
	coalesce(children, '{}'),
	ARRAY(` + usedFunctions + `'pg_attrdef'::regclass AND objid = ANY (ARRAY(SELECT oid FROM pg_attrdef WHERE adrelid = c.oid))
		UNION ` + usedFunctions + `'pg_constraint'::regclass AND objid = ANY (ARRAY(SELECT oid FROM pg_constraint WHERE conrelid = c.oid)))
FROM pg_class c LEFT JOIN cascades ON id = c.oid WHERE ` + hasCode + ` AND ` + writableRelation + ` ORDER BY 1`

	// The trigger of a partition is left out if it is a copy of one that fires.
	hookFactsQuery = `
SELECT tgrelid, tgname::text, false, tgtype & 3 = 3, tgtype & 28 <> 0,
	ARRAY(SELECT tgfoid UNION ` + usedFunctions + `'pg_trigger'::regclass AND objid = t.oid), '{}'::oid[]
FROM ` + firingTriggers + ` AND NOT EXISTS (SELECT FROM pg_trigger o WHERE o.oid = t.tgparentid AND o.tgenabled IN ('O', 'A'))
UNION ALL SELECT ev_class, rulename::text, true, is_instead, ev_type <> '1',
	ARRAY(` + usedFunctions + `'pg_rewrite'::regclass AND objid = r.oid), ARRAY(` + usedRelations + `'pg_rewrite'::regclass AND objid = r.oid)
FROM pg_rewrite r WHERE ` + hasCode + ` AND oid >= ` + firstUserOID + ` AND ev_enabled IN ('O', 'A')
ORDER BY 1, 2`
)

// Code is what the catalog says about all that a write may run in a database. It is empty if that has no trigger and no rule.
type Code struct {
	Functions []FunctionFacts
	Relations []RelationFacts
	Hooks     []HookFacts
}

// FunctionFacts is about a function or a procedure of a user, of an extension or of a trigger.
type FunctionFacts struct {
	OID uint32
	// Source is the symbol of a function in C, and Library its file.
	Name, Language, Source, Library string
	Volatile                        bool // or it is for triggers
	// Functions and Relations are those that the server knows it to use.
	Functions, Relations []uint32
}

// RelationFacts is about a table or a view.
type RelationFacts struct {
	OID  uint32
	Name string
	// Family has its direct parents and children by partitioning or inheritance.
	Family []uint32
	// Cascades has the tables whose foreign keys to it have an action that changes rows.
	Cascades []uint32
	// Functions are those of its defaults and checks.
	Functions []uint32
}

// HookFacts is about an enabled trigger or rule of any relation. The query of a view is a rule.
type HookFacts struct {
	Table uint32
	Name  string
	// Replaces is as in TriggerFacts. OnWrite says that an insert, an update or a delete fires it.
	Rule, Replaces, OnWrite bool
	Functions, Relations    []uint32
}

func (c *Code) queue(b *pgx.Batch) {
	collectInto(b.Queue(functionFactsQuery), &c.Functions)
	collectInto(b.Queue(relationFactsQuery), &c.Relations)
	collectInto(b.Queue(hookFactsQuery), &c.Hooks)
}
