package pgtable

// FamilyQuery yields two arrays. The second has the tables $1 and their partitions, and the first the table that each is part of.
const FamilyQuery = `WITH RECURSIVE family AS (
		SELECT root, root AS oid FROM unnest($1::oid[]) root UNION SELECT root, inhrelid FROM family JOIN pg_inherits ON inhparent = oid
	) SELECT coalesce(array_agg(root ORDER BY root, oid), '{}'), coalesce(array_agg(oid ORDER BY root, oid), '{}') FROM family`

// TraitsQuery describes the tables of a family. It takes the two arrays of FamilyQuery.
const TraitsQuery = `WITH family AS (SELECT root, oid FROM unnest($1::oid[], $2::oid[]) AS x(root, oid)), constrained AS (
		SELECT root, attname::text, attgenerated <> '' AS generated FROM family f JOIN pg_attribute ON attrelid = f.oid AND attnum > 0
		WHERE EXISTS (SELECT FROM pg_constraint WHERE contype = 'f' AND (conrelid = f.oid AND attnum = ANY (conkey) OR confrelid = f.oid AND attnum = ANY (confkey)))
			OR EXISTS (SELECT FROM pg_index WHERE indrelid = f.oid AND (indisunique OR indisexclusion) AND ` + inIndex + `)
	), triggers AS (SELECT root, tgdeferrable FROM family f JOIN pg_trigger ON tgrelid = f.oid AND NOT tgisinternal AND tgenabled <> 'D')
	SELECT c.oid, c.relhasrules OR EXISTS (SELECT FROM triggers WHERE root = c.oid), EXISTS (SELECT FROM triggers WHERE root = c.oid AND tgdeferrable),
		ARRAY(SELECT DISTINCT attname FROM constrained WHERE root = c.oid), EXISTS (SELECT FROM constrained WHERE root = c.oid AND generated),
		ARRAY(SELECT DISTINCT confrelid FROM family f JOIN pg_constraint ON conrelid = f.oid AND contype = 'f' WHERE root = c.oid),
		EXISTS (SELECT FROM pg_constraint WHERE confrelid = c.oid) OR (SELECT count(*) > 1 FROM pg_index WHERE indrelid = c.oid AND (indisunique OR indisexclusion)),
		row_security_active(c.oid), EXISTS (SELECT FROM family f JOIN pg_constraint ON conrelid = f.oid AND confdeltype = 'c' WHERE root = c.oid),
		ARRAY(SELECT DISTINCT attname::text FROM family f JOIN pg_constraint ON conrelid = f.oid AND confdeltype IN ('n', 'd')
			JOIN pg_attribute ON attrelid = f.oid AND attnum = ANY (conkey) WHERE root = c.oid),
		ARRAY(SELECT oid FROM family WHERE root = c.oid),
		EXISTS (SELECT FROM family f JOIN pg_constraint ON conrelid = f.oid AND confdeltype = 'd' WHERE root = c.oid)
	FROM pg_class c WHERE c.oid = ANY ($1)`

// Traits is a row of [TraitsQuery]: what makes the order of a table's statements matter.
type Traits struct {
	OID uint32
	// Triggers includes rules. Deferred says that a trigger is deferrable.
	Triggers, Deferred bool
	// Constrained are the columns that a foreign key, a unique index or an exclusion constraint looks at, and Computed says
	// that one of them is generated.
	Constrained []string
	Computed    bool
	Parents     []uint32
	// Related says that a foreign key refers to it, or that it has a second unique index.
	Related  bool
	Policies bool // apply to the current role
	// Cascades says that the delete of a parent deletes its rows, and Nulled are the columns that it sets instead.
	Cascades bool
	Nulled   []string
	Family   []uint32
	Resets   bool // one of Nulled gets its default
}

// TraitsStampQuery changes with the columns, rules and row security of the tables $1, whose names are $2, and with the
// indexes, triggers, foreign keys and partitions of their family $3. Foreign keys have triggers on both sides.
// The subqueries hide the arrays from the planner, which would otherwise plan it anew for each batch.
const TraitsStampQuery = `WITH family AS (SELECT unnest((SELECT $3::oid[]))) SELECT concat(
	(SELECT string_agg(xmin::text, ' ' ORDER BY attrelid, attnum) FROM pg_attribute WHERE attrelid = ANY ((SELECT $1::oid[])::oid[]) AND attnum > 0), '/',
	(SELECT string_agg(concat(relhasrules, row_security_active(oid)), ' ' ORDER BY oid) FROM pg_class WHERE oid = ANY ((SELECT $1::oid[])::oid[])), '/',
	(SELECT string_agg(xmin::text, ' ' ORDER BY indexrelid) FROM pg_index WHERE indrelid IN (TABLE family)), '/',
	(SELECT string_agg(xmin::text, ' ' ORDER BY oid) FROM pg_trigger WHERE tgrelid IN (TABLE family)), '/',
	(SELECT string_agg(inhrelid::text, ' ' ORDER BY inhrelid) FROM pg_inherits WHERE inhparent IN (TABLE family)), '/',
	(SELECT string_agg(to_regclass(name)::oid::text, ' ') FROM unnest((SELECT $2::text[])) name))`
