package pgtable

import "context"

const (
	// firingTriggers ends a FROM clause with the users' triggers that fire in an ordinary session, and their functions.
	firingTriggers = `pg_trigger t JOIN pg_proc p ON p.oid = tgfoid JOIN pg_language l ON l.oid = prolang
WHERE NOT tgisinternal AND tgenabled IN ('O', 'A')`

	// In tgtype, 1 marks a trigger for each row, 2 BEFORE, 4 INSERT, 8 DELETE and 16 UPDATE. A rule's event is 2 for UPDATE, 3 for
	// INSERT and 4 for DELETE.
	triggerFactsQuery = family + `
SELECT DISTINCT root, tgname::text, false, tgtype & 3 = 3, tgtype & 4 <> 0, tgtype & 16 <> 0, tgtype & 8 <> 0, lanname::text, prosrc,
	encode(tgargs, 'escape'), CASE WHEN tgqual IS NULL THEN '' ELSE substring(pg_get_triggerdef(t.oid) FROM ' WHEN (\(.*\)) EXECUTE ') END
FROM family, ` + firingTriggers + ` AND tgrelid = member
UNION ALL SELECT root, rulename::text, true, is_instead, ev_type = '3', ev_type = '2', ev_type = '4', '', '', '', ''
FROM family JOIN pg_rewrite ON ev_class = root AND member = root WHERE ev_enabled IN ('O', 'A')
ORDER BY 1, 2`

	// triggersQuery stays apart from triggerFactsQuery, which locks a table to print the condition of its trigger.
	triggersQuery = TreeQuery + `
SELECT DISTINCT ON (tgname, tgfoid) tgname::text, tgrelid::regclass::text, tgrelid IN (SELECT oid FROM tree), tgtype & 2 <> 0,
	prosrc, CASE WHEN lanname IN ('c', 'internal') THEN split_part(encode(tgargs, 'escape'), E'\\000', 1) ELSE '' END
FROM ` + firingTriggers + ` AND (tgrelid IN (SELECT oid FROM tree) OR strpos(lower(prosrc), lower($2)) > 0)
ORDER BY tgname, tgfoid, tgrelid NOT IN (SELECT oid FROM tree), tgrelid`
)

// TriggerFacts is about an enabled trigger or rule of a table, or a trigger of one of its partitions.
type TriggerFacts struct {
	Table uint32
	Name  string
	Rule  bool
	// Replaces says that it can change or skip the row: it runs before each row, or instead of the statement.
	Replaces               bool
	Insert, Update, Delete bool
	Language, Source       string
	// Arguments has \000 after each. When is its condition, or empty.
	Arguments, When string
}

// Trigger is an enabled trigger that may write to some table.
type Trigger struct {
	Name, Table string
	Own, Before bool // it is on the table in question; it runs before the write
	Source      string
	// Argument is the first one of a function in C. The usual ones, such as moddatetime, set that column.
	Argument string
}

// ReadTriggers returns the triggers on the table and its partitions, and those on other tables whose function has its name
// in its source. It takes no lock on the tables.
func (t *Table) ReadTriggers(ctx context.Context, db Querier) ([]Trigger, error) {
	return collect[Trigger](ctx, db, triggersQuery, t.OID, t.Name)
}

// HasTriggersOrRules returns an SQL condition: one of some tables has a trigger that is not disabled, or one of some others has
// a rule. The arguments are expressions for arrays of OIDs, which it hides from the planner as [TraitsStampQuery] does.
func HasTriggersOrRules(triggered, ruled string) string {
	return `EXISTS (SELECT FROM pg_trigger WHERE tgrelid IN (SELECT unnest((SELECT ` + triggered + `::oid[]))) AND NOT tgisinternal AND tgenabled <> 'D')
		OR EXISTS (SELECT FROM pg_class WHERE oid = ANY ((SELECT ` + ruled + `::oid[])::oid[]) AND relhasrules)`
}
