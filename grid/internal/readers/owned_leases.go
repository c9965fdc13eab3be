package readers

import (
	"fmt"
	"slices"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/encoding/sqlrule"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

// guardKey keeps a table with Wait from acknowledging the insert of a key whose entry has expired and left its row. Inserts wait
// if the space has a default lease, and otherwise it takes no lease. It changes the definition or the key's element of list.
func guardKey(def *space.Definition, table *source.Table, list []source.Constraint) {
	at := slices.IndexFunc(list, func(c source.Constraint) bool { return isKey(&c) })
	if !table.Wait || at < 0 || unchecked(&list[at]) {
		return
	}
	if def.Lease <= 0 && (slices.Contains(table.Accept, list[at].Name) || forbidLeases(def, list[at].Name)) {
		return
	}
	list[at].Partial = fmt.Sprintf("the entries of space %s may have leases, and their rows stay when those end", def.Name)
}

func isUnique(c *source.Constraint) bool {
	return c.Kind == source.KindPrimaryKey || c.Kind == space.Unique.String()
}

// isKey reports whether a constraint is that of the entries' keys, which no update changes.
func isKey(c *source.Constraint) bool { return c.On == source.Inserts && isUnique(c) }

// forbidLeases reports whether the definition has taken the rule.
func forbidLeases(def *space.Definition, key string) bool {
	rules, err := sqlrule.NewSet(append(private.Space.Rules(&def.Source).List(), sqlrule.Rule{Kind: sqlrule.NoLease, Name: key}))
	next := def.Clone()
	if private.Space.SetRules(&next.Source, rules); err != nil || next.Validate() != nil {
		return false
	}
	private.Space.SetRules(&def.Source, rules)
	return true
}
