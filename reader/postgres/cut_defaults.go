package postgres

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/pgtable"
)

// A cast cuts text and bits to the length of their type, where an insert refuses them. So the grid takes a default for constant
// only if the input function of the column's type, which refuses too, takes its text.

var textLiteral = regexp.MustCompile(`^(?:'([^']*)'|NULL)::(?:character varying|bpchar|text)$`)

// holdsDefault reports whether a column is long enough for its constant default.
func holdsDefault(ctx context.Context, q pgtable.Querier, c *pgtable.Column, expression string) (bool, error) {
	limit := c.Limit(false)
	if expression == "" || (limit.Rules&space.LimitText == 0 || limit.Max == 0) && !strings.HasPrefix(c.Type.Name, "bit") {
		return true, nil
	}
	if literal := textLiteral.FindStringSubmatch(expression); len(literal) > 1 && int64(utf8.RuneCountInString(literal[1])) <= limit.Max {
		return true, nil
	}
	var rows int
	query := fmt.Sprintf("SELECT count(v) FROM jsonb_to_record(jsonb_build_object('v', (%s)::text)) AS x(v %s)", expression, c.Type.Name)
	err := q.QueryRow(ctx, query).Scan(&rows)
	if refusesValue(err) {
		return false, nil
	}
	return err == nil, err
}

// refusesValue reports whether the server has refused a value, or a type that the role may not name.
func refusesValue(err error) bool {
	state := sqlState(err)
	return strings.HasPrefix(state, dataException) || strings.HasPrefix(state, integrityViolation) || strings.HasPrefix(state, invalidStatement)
}

// forgetCutDefaults leaves the constant defaults that their columns cannot hold to the database.
func forgetCutDefaults(ctx context.Context, q pgtable.Querier, catalog *pgtable.Constraints, tables []*table) error {
	for i := range catalog.Columns {
		x := &catalog.Columns[i]
		if x.Constant == "" {
			continue
		}
		t := tables[slices.IndexFunc(tables, func(t *table) bool { return t.codec.Table.OID == x.Table })]
		c := t.codec.Table.Column(x.Name)
		if c == nil || t.followed() {
			continue
		}
		holds, err := holdsDefault(ctx, q, c, x.Constant)
		if err != nil {
			return fmt.Errorf("evaluate the default of column %s of %s: %w", x.Name, t, err)
		}
		if !holds {
			x.Constant = ""
		}
	}
	return nil
}
