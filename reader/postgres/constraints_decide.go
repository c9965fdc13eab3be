package postgres

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/pgexpr"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

// This file decides who checks each constraint. The grid does only where it would accept and refuse exactly what
// PostgreSQL does. Functions named why… return the reason against that as a clause, or "". The file is pure.

const (
	// The kinds of constraints that a space has no word for.
	kindPrimaryKey = "primary-key"
	kindExclusion  = "exclusion"
	// defaultOverhead is about what a default takes in a definition, beyond its value and the name of its column.
	defaultOverhead = 8
	// integerDigits is the precision up to which a whole numeric is an integer in the grid.
	integerDigits = 18
	// microseconds is the precision of a timestamp that does not round further.
	microseconds = 6
)

// constrainedTable is a table with its part of a constraintCatalog.
type constrainedTable struct {
	*table
	facts   tableFacts
	columns map[string]columnFacts
	indexes []indexFacts
	// checked is the setting, and referred has the indexes that the checked foreign keys of any table refer to.
	checked  bool
	referred []uint32
	list     []source.Constraint
	// newParents has the columns of its checked foreign keys to other tables of new rows.
	newParents [][]string
}

// decide returns the constraints of all tables, without their limits. With assumed, it takes the setting as made for
// every table that the grid writes.
func (c *constraintCatalog) decide(tables []*table, assumed bool) []source.TableConstraints {
	all := make(map[uint32]*constrainedTable, len(tables))
	for _, t := range tables {
		all[t.codec.Table.OID] = c.constrained(t, t.Constraints || assumed && !t.followed())
	}
	for i := range c.foreignKeys {
		k := &c.foreignKeys[i]
		switch child, parent := all[k.Table], all[k.Parent]; {
		case child != nil && child.checked:
			child.addForeignKey(k, parent)
		case parent != nil && parent.checked:
			parent.list = append(parent.list, source.Constraint{
				Name: k.Name, Kind: space.Referenced.String(), Unchecked: fmt.Sprintf("it belongs to table %s, whose constraints this reader does not check", k.TableName),
			})
		}
	}
	decided := make([]source.TableConstraints, len(tables))
	for i, described := range tables {
		t := all[described.codec.Table.OID]
		decided[i] = source.TableConstraints{List: append(t.uniques(), t.list...), DefaultsBytes: t.defaultsBytes()}
		for j := range t.codec.Table.Columns {
			decided[i].Columns = append(decided[i].Columns, t.codec.Table.Columns[j].Name)
		}
		if t.checked {
			checks := where(c.checks, func(x *checkFacts) bool { return x.Table == t.codec.Table.OID })
			decided[i].List = slices.Concat(decided[i].List, t.checks(checks), t.columnConstraints())
		}
		if len(t.codec.Key) > 1 && t.codec.KeyIsFields() && (t.checked || len(t.referred) > 0) {
			decided[i].KeyFields = t.keyColumns()
		}
	}
	return decided
}

func (c *constraintCatalog) constrained(described *table, checked bool) *constrainedTable {
	oid := described.codec.Table.OID
	t := &constrainedTable{table: described, checked: checked, columns: map[string]columnFacts{}}
	t.indexes = where(c.indexes, func(x *indexFacts) bool { return x.Table == oid })
	if at := slices.IndexFunc(c.tables, func(x tableFacts) bool { return x.Table == oid }); at >= 0 {
		t.facts = c.tables[at]
	}
	for _, x := range where(c.columns, func(x *columnFacts) bool { return x.Table == oid }) {
		t.columns[x.Name] = x
	}
	return t
}

// uniques returns the unique indexes. Of a table without the setting, it returns those that are referred to.
func (t *constrainedTable) uniques() (list []source.Constraint) {
	for i := range t.indexes {
		if x := &t.indexes[i]; t.checked || slices.Contains(t.referred, x.OID) {
			list = append(list, t.unique(x))
		}
	}
	return list
}

func (t *constrainedTable) unique(x *indexFacts) source.Constraint {
	c := source.Constraint{Name: x.Name, Kind: space.Unique.String(), Fields: x.Columns, Unchecked: t.whyNotWhole(), Partial: t.whyPartial(x)}
	if x.Primary {
		c.Kind = kindPrimaryKey
	}
	switch {
	case x.Exclusion:
		c.Kind, c.Unchecked = kindExclusion, "the grid has no such constraints"
	case c.Unchecked != "":
	case !x.Valid:
		c.Unchecked = "its index is not valid"
	case x.Expressions:
		c.Unchecked = "it is on an expression"
	case !x.Plain:
		c.Unchecked = "its collation or operator class takes different values as equal"
	case t.isKey(x):
		c.Unchecked = cmp.Or(t.whyNotEqual(x.Columns), because(slices.ContainsFunc(x.Columns, func(name string) bool {
			facts := t.columns[name]
			return facts.representation() == "numeric" || strings.HasPrefix(facts.Type, "timestamp")
		}), "one of its values can be spelled as several keys"))
	default:
		c.Rule = &space.Constraint{Name: x.Name, Kind: space.Unique, Fields: x.Columns, NullsEqual: x.NullsEqual}
		c.Unchecked = cmp.Or(t.whyRewritten(), t.whyNotKnown(x.Columns), t.whyNotEqual(x.Columns))
		if c.Unchecked == "" && x.Predicate != "" {
			c.Unchecked = t.restrict(&c, x.Predicate)
		}
	}
	return c
}

// restrict gives a unique constraint the condition of its partial index.
func (t *constrainedTable) restrict(c *source.Constraint, predicate string) (why string) {
	condition, err := pgexpr.Translate(predicate, t.operand)
	switch {
	case err != nil:
		return "its condition cannot be evaluated: " + err.Error()
	case condition.Computes:
		return "its condition cannot be evaluated: it may overflow"
	}
	c.Rule.Condition, c.Fields = condition.Text, slices.Concat(c.Fields, condition.Fields)
	return ""
}

func (t *constrainedTable) isKey(x *indexFacts) bool {
	return x.Predicate == "" && slices.Equal(slices.Sorted(slices.Values(x.Columns)), slices.Sorted(slices.Values(t.keyColumns())))
}

// addForeignKey lists a foreign key of t. parent is nil if it is no table of the reader.
func (t *constrainedTable) addForeignKey(k *foreignKeyFacts, parent *constrainedTable) {
	c := source.Constraint{Name: k.Name, Kind: space.ForeignKey.String(), Fields: k.Columns, Unchecked: cmp.Or(parent.whyNoParent(k), t.whyNoChild(k, parent))}
	if c.Unchecked == "" {
		x := parent.index(k.Index)
		order := x.Columns
		if parent.isKey(x) {
			order = parent.keyColumns()
		}
		action := map[string]space.DeleteAction{"c": space.Cascade, "n": space.SetNull}[k.OnDelete]
		c.Rule = &space.Constraint{Name: k.Name, Kind: space.ForeignKey, Parent: parent.Space, ParentFields: order, OnDelete: action}
		for _, name := range order {
			c.Rule.Fields = append(c.Rule.Fields, k.Columns[slices.Index(k.ParentColumns, name)])
		}
		parent.referred = append(parent.referred, k.Index)
		if parent.newRowsOnly() && parent != t && parent.isKey(x) {
			t.newParents = append(t.newParents, k.Columns)
		}
	}
	t.list = append(t.list, c)
}

// index returns nil if the table has been altered between two queries.
func (t *constrainedTable) index(oid uint32) *indexFacts {
	if at := slices.IndexFunc(t.indexes, func(x indexFacts) bool { return x.OID == oid }); at >= 0 {
		return &t.indexes[at]
	}
	return nil
}

// whyNoParent may be called on nil.
func (t *constrainedTable) whyNoParent(k *foreignKeyFacts) string {
	if t == nil {
		return fmt.Sprintf("table %s is not in this reader", k.ParentName)
	}
	switch x := t.index(k.Index); {
	case x == nil, !slices.Equal(slices.Sorted(slices.Values(x.Columns)), slices.Sorted(slices.Values(k.ParentColumns))):
		return fmt.Sprintf("%s is being altered", t)
	case !t.checked && !t.followed():
		return fmt.Sprintf("%s lacks constraints: true", t)
	case t.facts.BeforeDelete != "" && !t.followed():
		return fmt.Sprintf("%s has the BEFORE DELETE trigger %s", t, t.facts.BeforeDelete)
	case k.OnUpdate && !t.isKey(x):
		return "it has an action ON UPDATE of columns outside the key"
	default:
		return cmp.Or(t.unique(x).Unchecked, t.whyNotKnown(x.Columns))
	}
}

func (t *constrainedTable) whyNoChild(k *foreignKeyFacts, parent *constrainedTable) string {
	fixed := slices.Concat(t.keyColumns(), t.SQLColumns)
	switch why := cmp.Or(t.whyNotWhole(), t.whyRewritten(), t.whyNotKnown(k.Columns), t.whyNotEqual(k.Columns)); {
	case why != "", parent == nil:
		return why
	case !k.Valid:
		return "it is NOT VALID"
	case k.MatchFull && len(k.Columns) > 1:
		return "it is MATCH FULL"
	case k.OnDelete == "d":
		return "it is ON DELETE SET DEFAULT"
	case k.OnDelete == "n" && k.SetsSome:
		return "it sets only some of its columns to null"
	case k.OnDelete == "n" && slices.ContainsFunc(k.Columns, func(name string) bool { return slices.Contains(fixed, name) }):
		return "it sets a column to null that the grid cannot update"
	case k.OnDelete == "c" && t.facts.BeforeDelete != "":
		return fmt.Sprintf("%s has the BEFORE DELETE trigger %s", t, t.facts.BeforeDelete)
	}
	for i, name := range k.Columns {
		if own, other := t.columns[name], parent.columns[k.ParentColumns[i]]; own.representation() != other.representation() {
			return fmt.Sprintf("column %s has another type than the column that it refers to", name)
		}
	}
	return ""
}

// checks returns the checks of the table and of its domains. Those of one name, as of a domain in several columns, become one.
func (t *constrainedTable) checks(rows []checkFacts) (list []source.Constraint) {
	for i := range rows {
		c := t.check(&rows[i])
		last := len(list) - 1
		switch {
		case last < 0 || list[last].Name != c.Name:
			list = append(list, c)
		case list[last].Unchecked != "":
		case c.Unchecked != "":
			list[last] = c
		default:
			list[last].Rule.Condition = "(" + list[last].Rule.Condition + ") and (" + c.Rule.Condition + ")"
			list[last].Fields = append(list[last].Fields, c.Fields...)
		}
	}
	return list
}

func (t *constrainedTable) check(x *checkFacts) source.Constraint {
	c := source.Constraint{Name: x.Name, Kind: space.Check.String(), Unchecked: t.whyRewritten()}
	condition, err := pgexpr.Translate(x.Expression, func(name string) (pgexpr.Column, error) {
		column, err := t.operand(cmp.Or(x.Column, name))
		column.Comparable, column.ByteOrder = column.Comparable && x.Deterministic, column.ByteOrder && x.Bytewise
		return column, err
	})
	switch {
	case c.Unchecked != "":
	case !x.Valid:
		c.Unchecked = "it is NOT VALID"
	case t.facts.Inherited:
		c.Unchecked = fmt.Sprintf("other tables inherit from %s", t)
	case err != nil:
		c.Unchecked = err.Error()
	default:
		c.Rule, c.Fields = &space.Constraint{Name: x.Name, Kind: space.Check, Condition: condition.Text}, condition.Fields
	}
	return c
}

// columnConstraints returns NOT NULL and the lengths. A rule checks them where it is exact, and otherwise the limits do.
func (t *constrainedTable) columnConstraints() (list []source.Constraint) {
	for i := range t.codec.Table.Columns {
		column := &t.codec.Table.Columns[i]
		facts, inKey, fields := t.columns[column.Name], slices.Contains(t.keyColumns(), column.Name), []string{column.Name}
		var limit space.Limit
		if t.codec.Position(column.Name) >= 0 {
			limit = column.Limit(inKey)
		}
		limit.Field = column.Name
		why := cmp.Or(t.whyRewritten(), t.whyNotKnown(fields))
		add := func(rule space.Constraint, limited bool, why string) {
			c := source.Constraint{Name: private.Space.ConstraintName(&limit, t.Space, rule.Kind), Kind: rule.Kind.String(), Fields: fields, Limited: limited}
			if why == "" {
				c.Name = cmp.Or(rule.Name, c.Name)
				rule.Name, rule.Fields = c.Name, fields
				c.Rule = &rule
			} else if !limited {
				c.Unchecked = why
			}
			list = append(list, c)
		}
		if (column.NotNull || facts.DomainNotNull) && !inKey {
			add(space.Constraint{Name: facts.NotNullName, Kind: space.NotNull}, limit.Rules&space.LimitNotNull != 0,
				cmp.Or(why, because(column.Default, "a default fills the column")))
		}
		if limit.Rules&space.LimitText != 0 && limit.Max > 0 {
			add(space.Constraint{Kind: space.MaxLength, Length: int(limit.Max)}, true,
				cmp.Or(why, because(facts.Type != typeVarchar || limit.Max > space.MaxValueBytes, "it is not the length of a text")))
		}
	}
	return list
}

func because(applies bool, reason string) string {
	if applies {
		return reason
	}
	return ""
}

// operand describes a column for a translation.
func (t *constrainedTable) operand(name string) (pgexpr.Column, error) {
	facts := t.columns[name]
	column := pgexpr.Column{Field: name, Type: facts.Type, Comparable: facts.comparable(), ByteOrder: facts.Bytewise}
	if why := t.whyNotKnown([]string{name}); why != "" {
		return column, errors.New(why)
	}
	return column, nil
}

// whyNotWhole is about the rows that the grid has.
func (t *constrainedTable) whyNotWhole() string {
	return cmp.Or(
		because(t.Where != "", fmt.Sprintf("%s has a where, so the grid lacks rows", t)),
		because(t.Load == loadOnMiss, fmt.Sprintf("%s loads on a miss, so the grid lacks rows", t)),
		because(t.facts.Inherited, fmt.Sprintf("other tables inherit from %s", t)))
}

// whyRewritten is about the values that the grid writes.
func (t *constrainedTable) whyRewritten() string {
	return because(t.facts.BeforeWrite != "" && !t.followed(), fmt.Sprintf("%s has the BEFORE trigger %s", t, t.facts.BeforeWrite))
}

// whyNotKnown is about the columns whose values an entry may lack when it is written.
func (t *constrainedTable) whyNotKnown(names []string) string {
	for _, name := range names {
		switch at := t.codec.Position(name); {
		case at < 0:
			return fmt.Sprintf("column %s is not mapped", name)
		case slices.Contains(t.codec.Key, at):
			if !t.codec.KeyIsFields() {
				return fmt.Sprintf("the grid cannot tell column %s from a key", name)
			}
		case t.followed():
		case t.codec.Columns[at].Generated, t.codec.Columns[at].Default && !t.fillsIn(name):
			return fmt.Sprintf("the database computes column %s later", name)
		}
	}
	return ""
}

// fillsIn reports whether a write that leaves out a column gets its default at once. A plain write of a key that is not in
// memory gets none.
func (t *constrainedTable) fillsIn(name string) bool {
	constant := t.columns[name].Constant
	return constant != "" && len(constant) <= maxDefaultBytes/2 && t.Load != loadOnMiss
}

// whyNotEqual is about the columns that may have one value in several forms.
func (t *constrainedTable) whyNotEqual(names []string) string {
	for _, name := range names {
		if facts := t.columns[name]; facts.representation() == "" {
			return fmt.Sprintf("equal values of column %s may differ in the grid, because of its type or collation", name)
		}
	}
	return ""
}

func (t *constrainedTable) defaultsBytes() (n int) {
	for i := range t.codec.Columns {
		if c := &t.codec.Columns[i]; !t.followed() && (c.Default || c.Generated || t.facts.BeforeWrite != "") {
			n += len(c.Name) + defaultOverhead + min(len(t.columns[c.Name].Constant), maxDefaultBytes)
		}
	}
	return n
}

const typeVarchar = "character varying"

// representation returns a name that two columns share if their values are equal exactly when their fields are. It is empty if
// that does not even hold within the column.
func (c *columnFacts) representation() string {
	const header, scaleBits = 4, 0xffff // of the modifier of a numeric
	switch c.Type {
	case "smallint", "integer", "bigint":
		return "integer"
	case "text", typeVarchar:
		return because(c.Deterministic, "text")
	case "numeric":
		precision, scale := (c.Modifier-header)>>16, (c.Modifier-header)&scaleBits
		if c.Modifier >= 0 && scale == 0 && precision <= integerDigits {
			return "integer"
		}
		return because(c.Modifier < 0 || scale <= precision && precision <= space.MaxDecimalDigits, c.Type) // the table would round others
	case "timestamp with time zone", "timestamp without time zone":
		return because(c.Modifier < 0 || c.Modifier == microseconds, c.Type)
	case "boolean", "bytea", "uuid", "date":
		return c.Type
	}
	return because(c.Enum, c.Type)
}

// comparable reports whether a filter compares the column as SQL does.
func (c *columnFacts) comparable() bool {
	r := c.representation()
	return r != "" && r != "bytea" && (r != "text" || c.UTF8)
}
