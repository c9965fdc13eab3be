package pgtable

import (
	"regexp"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/grid/space/predicate"
	"github.com/spacegrid/spacegrid/internal/entry/tablefit"
)

// Check is a CHECK constraint of a table.
type Check struct {
	Name, SQL string
	// Condition is in the language of filters, or empty if the check is not a simple one.
	Condition string
}

var (
	// These match what pg_get_expr makes of constants, of a varchar that is compared as text, and of IN.
	numberCast = regexp.MustCompile(`(?:\((\d+(?:\.\d+)?)\)|'(-?\d+(?:\.\d+)?)')::(?:numeric|integer|bigint|smallint)\b`)
	textCast   = regexp.MustCompile(`(?:\((\w+)\)|('[\w -]*'))::(?:text|character varying)\b`)
	anyOf      = regexp.MustCompile(`= ANY \(\(?ARRAY\[([^\]]*)\](?:\)::text\[\])?\)`)
	// comparison matches one test of a column, which pg_get_expr always puts in parentheses.
	comparison = regexp.MustCompile(`\(([a-z_]\w*) (?:(=|<>|<=|>=|<|>) (` + checkConstant + `|[a-z_]\w*)|in \((` + checkConstant + `)(?:, (?:` + checkConstant + `))*\)|IS (?:NOT )?NULL)\)`)
	connective = regexp.MustCompile(`^(?:[() ]|AND|OR)*$`)
)

const checkConstant = `-?\d+(?:\.\d+)?|'[\w -]*'`

// translate returns a check as a filter if it only joins simple comparisons by AND and OR, and otherwise "". Numbers and
// times may be ordered, and text only tested for equality, since its order depends on a collation.
func (t *StructTable) translate(sql string) string {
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
func (t *StructTable) comparesAlike(c *tablefit.Column, operator, operand string) bool {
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
