package postgres

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/pgexpr"
	"github.com/spacegrid/spacegrid/internal/connect/pgtable"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/encoding/sqlrule"
)

// A check becomes a filter if it can, which every release evaluates and which may bound a counter. Otherwise it becomes a rule of
// package sqlrule. The file is pure.

// maxRuleBytes limits the rule for a check or for the bounds of all partitions, since each write evaluates it.
const maxRuleBytes = 32 << 10

// checks returns the checks of the table and of its domains. Those of one name, as of a domain in several columns, become one.
func (t *constrainedTable) checks(rows []pgtable.CheckFacts) (list []source.Constraint) {
	for i := range rows {
		c := t.check(&rows[i])
		if len(list) == 0 || list[len(list)-1].Name != c.Name {
			list = append(list, c)
			continue
		}
		all := &list[len(list)-1]
		if all.Rule != nil && c.Rule != nil {
			c.Rule.Condition = "(" + all.Rule.Condition + ") and (" + c.Rule.Condition + ")"
		}
		all.Rule, all.Tests, all.NeedsRules = cmp.Or(c.Rule, all.Rule), append(all.Tests, c.Tests...), all.NeedsRules || c.NeedsRules
		all.Unchecked, all.Partial = cmp.Or(all.Unchecked, c.Unchecked), cmp.Or(all.Partial, c.Partial)
		if all.Fields != nil {
			all.Fields = append(all.Fields, c.Fields...)
		}
	}
	return list
}

func (t *constrainedTable) check(x *pgtable.CheckFacts) source.Constraint {
	c := source.Constraint{Name: x.Name, Kind: space.Check.String(), Fields: t.columnsIn(x.Expression)}
	if x.Column != "" {
		c.Fields = []string{x.Column}
	}
	if c.Unchecked = cmp.Or(t.beforeInsert, because(t.facts.Inherited, fmt.Sprintf("other tables inherit from %s", t))); c.Unchecked != "" {
		return c
	}
	condition, err := pgexpr.Translate(x.Expression, func(name string) (pgexpr.Column, error) {
		column, err := t.filterOperand(cmp.Or(x.Column, name))
		column.Comparable, column.ByteOrder = column.Comparable && x.Deterministic, column.ByteOrder && x.Bytewise
		return column, err
	})
	// A space verifies a filter for the entries that it has, and a filter compares the nanoseconds that a row lacks.
	if err == nil && x.Valid {
		c.Rule, c.Fields = &space.Constraint{Name: x.Name, Kind: space.Check, Condition: condition.Text}, condition.Fields
		if !slices.ContainsFunc(c.Fields, func(name string) bool { return strings.HasPrefix(t.columns[name].Type, "timestamp") }) {
			return c
		}
	}
	why := t.addTest(&c, []string{x.Expression}, func(name string) (pgexpr.Operand, error) {
		o, err := t.ruleOperand(cmp.Or(x.Column, name))
		if x.Column != "" {
			o.Collation = pgexpr.Collation{Deterministic: x.Deterministic, ByteOrder: x.Bytewise, Folding: t.foldings[x.Collation]}
		}
		return o, err
	})
	if c.Rule == nil {
		c.Unchecked, c.NeedsRules = why, true
	}
	return c
}

// addTest gives a constraint the rule that not all of some conditions are false, or says why it cannot. The rule passes an entry
// that awaits a default which it reads, and the constraint is then Partial.
func (t *constrainedTable) addTest(c *source.Constraint, conditions []string, operand func(string) (pgexpr.Operand, error)) (why string) {
	compiler := pgexpr.Compiler{Operand: operand}
	var awaited, terms []string
	for _, condition := range conditions {
		term, err := compiler.Compile(condition)
		if err != nil {
			return err.Error()
		}
		terms = append(terms, term.Text)
	}
	for i, name := range compiler.Fields {
		if why := t.whyAwaited(name); why != "" {
			awaited, c.Partial = append(awaited, fmt.Sprintf("absent($%d)", i+1)), why+", if a write leaves it out"
		}
	}
	rule := sqlrule.Rule{Kind: sqlrule.Check, Name: c.Name, Fields: compiler.Fields, Text: "or(" + strings.Join(append(awaited, terms...), ", ") + ")"}
	if _, err := sqlrule.NewSet([]sqlrule.Rule{rule}); err != nil || len(rule.Text) > maxRuleBytes {
		return "it is too large"
	}
	c.Tests = append(c.Tests, rule)
	return ""
}

// partitions returns the constraints that a row has a partition, and that it belongs into the table if that is one.
func (t *constrainedTable) partitions(rows []pgtable.PartitionFacts) (list []source.Constraint) {
	if t.facts.Bounds != "" {
		rows = append(rows, pgtable.PartitionFacts{Name: t.codec.Table.Name, Root: true, Key: t.facts.Bounds, Bounds: []string{t.facts.Bounds}})
	}
	for _, x := range rows {
		c := source.Constraint{Name: x.Name + "_partition", Kind: kindPartition, Fields: t.columnsIn(x.Key), Refinement: source.Refinement{NeedsRules: true}}
		why := cmp.Or(t.beforeInsert, because(!x.Root || len(x.Bounds) == 0, "the grid does not know which"))
		if why == "" {
			why = t.addTest(&c, x.Bounds, t.ruleOperand)
		}
		c.Unchecked = because(why != "", "some rows have no partition, and "+why)
		list = append(list, c)
	}
	return list
}
