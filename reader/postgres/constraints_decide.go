package postgres

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/pgtable"
	"github.com/spacegrid/spacegrid/internal/connect/source"
)

// This file lists all for which the database may refuse a write, and decides who checks it. The grid does only where it would accept
// and refuse exactly what PostgreSQL does. Functions named why… return the reason against that as a clause, or "". The file is pure.

// The kinds of constraints that a space has no word for.
const (
	kindExclusion = "exclusion"
	kindIndex     = "index"
	kindType      = "type"
	kindDefault   = "default"
	kindGenerated = "generated"
	kindTrigger   = "trigger"
	kindRule      = "rule"
	kindSize      = "size"
	kindPolicy    = "policy"
	kindPartition = "partition"
)

// constrainedTable is a table with its part of the catalog.
type constrainedTable struct {
	*table
	facts    pgtable.TableFacts
	columns  map[string]pgtable.ColumnFacts
	indexes  []pgtable.IndexFacts
	foldings map[string]string
	// checked is the setting, and referred has the indexes that the checked foreign keys of any table refer to.
	checked  bool
	referred []uint32
	// references has its foreign keys, and those to it from tables whose constraints are not checked.
	references []source.Constraint
	// newParents has the columns of its checked foreign keys to other tables of new rows.
	newParents [][]string

	// effects has its triggers and rules. stamped names the certain trigger that sets a column.
	effects []source.Constraint
	stamped map[string]string
	// replaced has the writes whose row another trigger or a rule may change or skip. The clauses name the first for an insert and a delete.
	replaced                   source.Writes
	beforeInsert, beforeDelete string
	// lagging names a trigger or a rule that may write its rows, which the entries get only later.
	lagging string
}

// decide returns the constraints of all tables, without their limits. With assumed, it takes the setting as made for
// every table that the grid writes.
func decide(c *pgtable.Constraints, tables []*table, assumed bool) []source.TableConstraints {
	all := make(map[uint32]*constrainedTable, len(tables))
	for _, t := range tables {
		all[t.codec.Table.OID] = constrained(c, t, t.Constraints || assumed && !t.followed())
	}
	noteLagging(&c.Code, all)
	for i := range c.ForeignKeys {
		k := &c.ForeignKeys[i]
		switch child, parent := all[k.Table], all[k.Parent]; {
		case !k.Enforced:
		case child != nil && child.checked:
			child.addForeignKey(k, parent)
		case parent != nil && parent.checked:
			parent.references = append(parent.references, source.Constraint{
				Name: k.Name, Kind: space.Referenced.String(), Fields: k.ParentColumns, On: source.Updates | source.Deletes,
				Unchecked: fmt.Sprintf("it belongs to table %s, whose constraints this reader does not check", k.TableName),
			})
		}
	}
	decided := make([]source.TableConstraints, len(tables))
	for i, described := range tables {
		t := all[described.codec.Table.OID]
		decided[i] = source.TableConstraints{List: t.list(c), DefaultsBytes: t.defaultsBytes()}
		for j := range t.codec.Table.Columns {
			decided[i].Columns = append(decided[i].Columns, t.codec.Table.Columns[j].Name)
		}
		if spelled := t.codec.SpelledColumns(); len(spelled) > 1 && t.codec.KeyIsFields() && (t.checked || len(t.referred) > 0) {
			decided[i].KeyFields = spelled
		}
	}
	return decided
}

func constrained(c *pgtable.Constraints, described *table, checked bool) *constrainedTable {
	oid := described.codec.Table.OID
	t := &constrainedTable{table: described, checked: checked, columns: map[string]pgtable.ColumnFacts{}, foldings: c.Foldings, stamped: map[string]string{}}
	t.indexes = where(c.Indexes, func(x *pgtable.IndexFacts) bool { return x.Table == oid })
	if at := slices.IndexFunc(c.Tables, func(x pgtable.TableFacts) bool { return x.Table == oid }); at >= 0 {
		t.facts = c.Tables[at]
	}
	for _, x := range where(c.Columns, func(x *pgtable.ColumnFacts) bool { return x.Table == oid }) {
		t.columns[x.Name] = x
	}
	for i := range c.Triggers {
		if x := &c.Triggers[i]; x.Table == oid && !t.followed() {
			t.addTrigger(x)
		}
	}
	return t
}

// list returns the table's constraints, once the foreign keys of all tables have been added.
func (t *constrainedTable) list(c *pgtable.Constraints) []source.Constraint {
	list, oid := append(t.uniques(), t.references...), t.codec.Table.OID
	if !t.checked {
		return list
	}
	list = slices.Concat(list, t.checks(where(c.Checks, func(x *pgtable.CheckFacts) bool { return x.Table == oid })), t.columnConstraints(),
		t.valueConstraints(), t.rowSize(), t.indexEntries(), t.partitions(where(c.Partitions, func(x *pgtable.PartitionFacts) bool { return x.Table == oid })), t.effects, t.laggingRows())
	for _, x := range where(c.Local, func(x *pgtable.LocalFacts) bool { return x.Table == oid }) {
		local := source.Constraint{Name: x.Name, Kind: kindPartition, Unchecked: fmt.Sprintf("it concerns only table %s", x.Partition)}
		if x.Referenced {
			local.On = source.Updates | source.Deletes
		}
		list = append(list, local)
	}
	if t.facts.RowSecurity {
		list = append(list, source.Constraint{
			Name: t.Space + "_row_security", Kind: kindPolicy, On: source.Inserts | source.Updates | source.Deletes,
			Unchecked: "its policies apply to the reader's role",
		})
	}
	for i := range list {
		list[i].Fields = t.inputsOf(list[i].Fields)
		t.markLagging(&list[i])
	}
	return list
}

// addForeignKey lists a foreign key of t. parent is nil if it is no table of the reader.
func (t *constrainedTable) addForeignKey(k *pgtable.ForeignKeyFacts, parent *constrainedTable) {
	c := source.Constraint{Name: k.Name, Kind: space.ForeignKey.String(), Fields: k.Columns, Unchecked: cmp.Or(parent.whyNoParent(k), t.whyNoChild(k, parent))}
	c.NullPasses = (!k.MatchFull || len(k.Columns) == 1) && t.staysNull(k.Columns)
	if parent != nil && parent.checked {
		c.Refers = &source.Reference{Space: parent.Space, Fields: parent.inputsOf(k.ParentColumns), Lacks: because(t.newRowsOnly(), "it has only its new rows in the grid")}
	}
	if c.Unchecked == "" {
		c.Partial = cmp.Or(t.lagging, parent.lagging)
		c.NeedsRules = !k.Valid // an earlier release would keep searching for the parents of old rows
		x := parent.index(k.Index)
		order := x.Columns()
		if parent.isKey(x) {
			order = parent.codec.IdentifyingColumns()
		}
		action := map[pgtable.Action]space.DeleteAction{pgtable.Cascade: space.Cascade, pgtable.SetNull: space.SetNull}[k.OnDelete]
		c.Rule = &space.Constraint{Name: k.Name, Kind: space.ForeignKey, Parent: parent.Space, ParentFields: order, OnDelete: action}
		for _, name := range order {
			c.Rule.Fields = append(c.Rule.Fields, k.Columns[slices.Index(k.ParentColumns, name)])
		}
		parent.referred = append(parent.referred, k.Index)
		if parent.newRowsOnly() && parent != t && parent.isKey(x) {
			t.newParents = append(t.newParents, k.Columns)
		}
	}
	t.references = append(t.references, c)
}

// index returns nil if the table has been altered between two queries.
func (t *constrainedTable) index(oid uint32) *pgtable.IndexFacts {
	if at := slices.IndexFunc(t.indexes, func(x pgtable.IndexFacts) bool { return x.OID == oid }); at >= 0 {
		return &t.indexes[at]
	}
	return nil
}

// whyNoParent may be called on nil.
func (t *constrainedTable) whyNoParent(k *pgtable.ForeignKeyFacts) string {
	if t == nil {
		return fmt.Sprintf("table %s is not in this reader", k.ParentName)
	}
	switch x := t.index(k.Index); {
	case x == nil, !slices.Equal(slices.Sorted(slices.Values(x.Columns())), slices.Sorted(slices.Values(k.ParentColumns))):
		return fmt.Sprintf("%s is being altered", t)
	case !t.checked && !t.followed():
		return fmt.Sprintf("%s lacks constraints: true", t)
	case t.beforeDelete != "":
		return t.beforeDelete
	case k.OnUpdate.Changes() && !t.isKey(x):
		return "it has an action ON UPDATE of columns outside the key"
	default:
		return cmp.Or(t.unique(x).Unchecked, t.whyNotKnown(x.Columns()))
	}
}

func (t *constrainedTable) whyNoChild(k *pgtable.ForeignKeyFacts, parent *constrainedTable) string {
	fixed := slices.Concat(t.keyColumns(), t.SQLColumns)
	switch why := cmp.Or(t.whyNotWhole(), t.beforeInsert, t.whyNotKnown(k.Columns), t.whyNotEqual(k.Columns)); {
	case why != "", parent == nil:
		return why
	case k.MatchFull && len(k.Columns) > 1:
		return "it is MATCH FULL"
	case k.OnDelete == pgtable.SetDefault:
		return "it is ON DELETE SET DEFAULT"
	case k.OnDelete == pgtable.SetNull && k.SetsSome:
		return "it sets only some of its columns to null"
	case k.OnDelete == pgtable.SetNull && slices.ContainsFunc(k.Columns, func(name string) bool { return slices.Contains(fixed, name) }):
		return "it sets a column to null that the grid cannot update"
	case k.OnDelete == pgtable.Cascade && t.beforeDelete != "":
		return t.beforeDelete
	}
	for i, name := range k.Columns {
		if own, other := t.columns[name], parent.columns[k.ParentColumns[i]]; representation(&own) != representation(&other) {
			return fmt.Sprintf("column %s has another type than the column that it refers to", name)
		}
	}
	return ""
}

// whyNotWhole is about the rows that the grid has.
func (t *constrainedTable) whyNotWhole() string {
	return cmp.Or(
		because(t.Where != "", fmt.Sprintf("%s has a where, so the grid lacks rows", t)),
		because(t.Load == loadOnMiss, fmt.Sprintf("%s loads on a miss, so the grid lacks rows", t)),
		because(t.facts.Inherited, fmt.Sprintf("other tables inherit from %s", t)))
}

func because(applies bool, reason string) string {
	if applies {
		return reason
	}
	return ""
}

// where returns the elements of a list that match.
func where[T any](list []T, matches func(*T) bool) (found []T) {
	for i := range list {
		if matches(&list[i]) {
			found = append(found, list[i])
		}
	}
	return found
}
