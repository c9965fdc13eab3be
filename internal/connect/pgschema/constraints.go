package pgschema

import (
	"context"
	"regexp"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/spacegrid/spacegrid/grid/space/predicate"
	"github.com/spacegrid/spacegrid/internal/entry/tablefit"
)

const (
	foreignKeysQuery = `
SELECT conname::text, confrelid,
	ARRAY(SELECT attname::text FROM unnest(conkey) WITH ORDINALITY k(num, at) JOIN pg_attribute ON attrelid = conrelid AND attnum = num ORDER BY at),
	ARRAY(SELECT attname::text FROM unnest(confkey) WITH ORDINALITY k(num, at) JOIN pg_attribute ON attrelid = confrelid AND attnum = num ORDER BY at),
	confdeltype = 'c', confdeltype = 'n'
FROM pg_constraint WHERE conrelid = $1 AND contype = 'f' AND conparentid = 0 ORDER BY conname`

	checksQuery = `SELECT conname::text, pg_get_expr(conbin, conrelid), '' FROM pg_constraint WHERE conrelid = $1 AND contype = 'c' ORDER BY conname`
)

// ForeignKey is a foreign key of a table.
type ForeignKey struct {
	Name                   string
	Parent                 uint32 // the OID of a table
	Columns, ParentColumns []string
	Cascade, SetNull       bool // on delete
}

// Check is a CHECK constraint of a table.
type Check struct {
	Name, SQL string
	// Condition is in the language of filters, or empty if the check is not a simple one.
	Condition string
}

func (t *Table) readConstraints(ctx context.Context, conn *pgx.Conn) (err error) {
	if t.Problem != "" {
		return nil
	}
	if t.ForeignKeys, err = collect(ctx, conn, pgx.RowToStructByPos[ForeignKey], foreignKeysQuery, t.OID); err != nil {
		return err
	}
	if err := t.readStructDetails(ctx, conn); err != nil {
		return err
	}
	t.Checks, err = collect(ctx, conn, pgx.RowToStructByPos[Check], checksQuery, t.OID)
	for i := range t.Checks {
		t.Checks[i].Condition = t.translate(t.Checks[i].SQL)
	}
	return err
}

var (
	// These match what pg_get_expr makes of constants, of a varchar that is compared as text, and of IN.
	numberCast = regexp.MustCompile(`(?:\((\d+(?:\.\d+)?)\)|'(-?\d+(?:\.\d+)?)')::(?:numeric|integer|bigint|smallint)\b`)
	textCast   = regexp.MustCompile(`(?:\((\w+)\)|('[\w -]*'))::(?:text|character varying)\b`)
	anyOf      = regexp.MustCompile(`= ANY \(\(?ARRAY\[([^\]]*)\](?:\)::text\[\])?\)`)
	// comparison matches one test of a column, which pg_get_expr always puts in parentheses.
	comparison = regexp.MustCompile(`\(([a-z_]\w*) (?:(=|<>|<=|>=|<|>) (` + constant + `|[a-z_]\w*)|in \((` + constant + `)(?:, (?:` + constant + `))*\)|IS (?:NOT )?NULL)\)`)
	connective = regexp.MustCompile(`^(?:[() ]|AND|OR)*$`)
)

const constant = `-?\d+(?:\.\d+)?|'[\w -]*'`

// translate returns a check as a filter if it only joins simple comparisons by AND and OR, and otherwise "". Numbers and
// times may be ordered, and text only tested for equality, since its order depends on a collation.
func (t *Table) translate(sql string) string {
	text := numberCast.ReplaceAllString(sql, "$1$2")
	text = anyOf.ReplaceAllString(textCast.ReplaceAllString(text, "$1$2"), "in ($1)")
	for _, m := range comparison.FindAllStringSubmatch(text, -1) {
		if !t.comparesAlike(t.Column(m[1]), m[2], m[3]+m[4]) {
			return ""
		}
	}
	if _, err := predicate.Parse(text); err != nil || !connective.MatchString(comparison.ReplaceAllString(text, "")) {
		return ""
	}
	return text[1 : len(text)-1] // its outer parentheses
}

// comparesAlike reports whether the grid compares a column with an operand as the database does. The operand is empty in a
// test for null, and the operator also in a test for membership.
func (t *Table) comparesAlike(c *tablefit.Column, operator, operand string) bool {
	switch other := t.Column(operand); {
	case c == nil || c.Kind == "":
		return false
	case operand == "":
		return true
	case c.Array:
		return false
	case other != nil:
		return other.Kind == c.Kind && !other.Array && slices.Contains([]tablefit.Kind{tablefit.Int, tablefit.Decimal, tablefit.Date, tablefit.Time}, c.Kind)
	case operand[0] == '\'':
		return (c.Type == "text" || strings.HasPrefix(c.Type, "character varying")) && slices.Contains([]string{"", "=", "<>"}, operator)
	}
	return (c.Kind == tablefit.Int || c.Kind == tablefit.Decimal) && strings.Trim(operand, "-.0123456789") == ""
}
