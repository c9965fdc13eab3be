package pgtable

import "context"

// refusersQuery leaves out the defaults that cannot fail on a value: constants, sequences and calls without arguments.
const refusersQuery = family + `
SELECT tgname::text, 'trigger', proname || '()', tgtype & 3 = 3, tgtype & 4 <> 0, tgtype & 16 <> 0, tgtype & 8 <> 0
FROM family, ` + firingTriggers + ` AND tgrelid = member
UNION SELECT rulename::text, 'trigger', '', is_instead, ev_type = '3', ev_type = '2', ev_type = '4'
FROM family JOIN pg_rewrite ON ev_class = root AND member = root WHERE ev_enabled IN ('O', 'A')
UNION SELECT polname::text, 'policy', concat_ws(' ', pg_get_expr(polqual, root), pg_get_expr(polwithcheck, root)), false,
	polcmd IN ('*', 'a'), polcmd IN ('*', 'w'), polcmd IN ('*', 'd')
FROM family JOIN pg_policy ON polrelid = root AND member = root WHERE row_security_active(root)
UNION SELECT conname::text, 'expression', pg_get_expr(conbin, member), false, true AS inserts, true AS updates, false
FROM family JOIN pg_constraint ON conrelid = member AND contype = 'c'
UNION SELECT relname::text, 'expression', concat_ws(' ', pg_get_expr(indexprs, root), pg_get_expr(indpred, root)), false, true AS inserts, true AS updates, false
FROM family JOIN pg_index ON indrelid = root AND member = root JOIN pg_class c ON c.oid = indexrelid WHERE indexprs IS NOT NULL OR indpred IS NOT NULL
UNION SELECT attname::text, 'expression', pg_get_expr(adbin, root), false, true, attgenerated <> '', false
FROM family JOIN pg_attrdef ON adrelid = root AND member = root JOIN pg_attribute ON (attrelid, attnum) = (adrelid, adnum)
WHERE pg_get_expr(adbin, root) !~ '^(nextval\(.*|[^(]*(\(\))?)$'`

// RefuserKind is the kind of a Refuser.
type RefuserKind string

// The kinds of refusers.
const (
	RefuserTrigger    RefuserKind = "trigger" // or a rule
	RefuserPolicy     RefuserKind = "policy"
	RefuserExpression RefuserKind = "expression" // of a check, an index, an exclusion constraint, a default or a generated column
)

// Refuser is a part of a table that can fail a write with an error that does not name it.
type Refuser struct {
	Name string
	Kind RefuserKind
	// Text is the SQL that it evaluates. For a trigger it is the call of its function, without a schema.
	Text string
	// Replaces says that it can skip the row.
	Replaces               bool
	Insert, Update, Delete bool
}

// ReadRefusers returns those of some tables and their partitions. It takes the lock of a SELECT on them.
func ReadRefusers(ctx context.Context, db Querier, tables []uint32) ([]Refuser, error) {
	return collect[Refuser](ctx, db, refusersQuery, tables)
}
