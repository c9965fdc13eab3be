package source

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/columnrule"
	"github.com/spacegrid/spacegrid/internal/entry/declared"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

// migrationBytes is the room that constraints leave in a definition for the state of a migration, without which the sink would wait.
const migrationBytes = 512

// Constrainer is a Source that knows the constraints of its tables.
type Constrainer interface {
	// Constraints returns those of each table, as Check has them in its Description, and a version that changes whenever
	// they may have. If that is the known one, it returns no tables and takes one query. It is polled.
	Constraints(ctx context.Context, known string) (tables []TableConstraints, version string, err error)
}

// TableConstraints is what a space is to check for its table.
type TableConstraints struct {
	// List is empty for a table without the setting, except for what the foreign keys of other tables need of it.
	List []Constraint
	// KeyFields is for a space that needs space.Definition.KeyFields.
	KeyFields []string
	Limits    space.Limits
	// Columns names all columns, so that those can be told whose name is an alias in the space.
	Columns []string
	// DefaultsBytes estimates the room that the table's defaults take in the definition.
	DefaultsBytes int
}

// Constraint is a constraint of a table.
type Constraint struct {
	Name string
	// Kind is a word for listings. There are more than kinds of a space.Constraint.
	Kind string
	// Rule is what the space needs to check it. It is nil for one that its key or its limits check.
	Rule *space.Constraint
	// Limited says that the limits check it also without Rule.
	Limited bool
	// Fields are those that it reads.
	Fields []string
	// Unchecked says why only the database checks it, as a clause. It is empty if the grid does.
	Unchecked string
	// Partial says why the database may refuse a write that has passed the grid's check, as a clause.
	Partial string
	// On has the writes that the database may refuse for it. Zero stands for Inserts and Updates.
	On Writes
	// NullPasses says that an insert or an update satisfies it if one of Fields is null then.
	NullPasses bool
	// RowByRow says that the database checks a unique Rule after each row. Rows can then exchange their values only by way
	// of a spare one, which the table may not allow.
	RowByRow bool
	// Refinement is for Fit.
	Refinement
}

// Writes is a set of kinds of writes to a table.
type Writes uint8

// Updates stands for those that change one of a constraint's Fields, or for all if it has none.
const (
	Inserts Writes = 1 << iota
	Updates
	Deletes
)

// ConstrainAt returns the definitions of a reader's spaces with the constraints of their tables, and the lists in which those are
// Unchecked that a space cannot take at a level. Unique constraints get room first, then foreign keys, then checks. It is pure.
//
// Validating a definition after each constraint takes quadratic time. So it is done only for those that turn out to be invalid with all.
func ConstrainAt(level space.Level, spaces []space.Definition, tables []TableConstraints) ([]space.Definition, [][]Constraint) {
	f := fitting{level: level, tables: withStoredNames(level, spaces, tables), stepwise: make([]bool, len(spaces))}
	for {
		lists, valid := f.addAll(spaces), true
		for i := range f.defs {
			if !f.stepwise[i] && f.validate(i, &f.defs[i]) != nil {
				f.stepwise[i], valid = true, false
			}
		}
		if !valid {
			continue
		}
		for i := range f.defs { // the control state keeps those
			f.defs[i].Constraints = slices.DeleteFunc(f.defs[i].Constraints, func(c space.Constraint) bool { return c.Kind == space.Referenced })
		}
		return f.defs, lists
	}
}

// fitting is the definitions with the constraints that they have taken so far.
type fitting struct {
	level  space.Level
	defs   []space.Definition
	tables []TableConstraints
	// stepwise marks the definitions that are validated after each constraint.
	stepwise []bool
}

// addAll begins with the given definitions, and adds every constraint that they can take.
func (f *fitting) addAll(spaces []space.Definition) [][]Constraint {
	tables := f.tables
	defs, lists := make([]space.Definition, len(spaces)), make([][]Constraint, len(spaces))
	for i := range spaces {
		def := &defs[i]
		*def, lists[i] = spaces[i].Clone(), slices.Clone(tables[i].List)
		def.Constraints = slices.DeleteFunc(def.Constraints, func(c space.Constraint) bool {
			return c.Kind != space.Referenced || spaceNamed(spaces, c.Parent) >= 0
		})
		def.Source.Limits = tables[i].Limits
		if len(private.Space.KeyNames(def)) == 0 {
			def.KeyFields = tables[i].KeyFields
		}
	}
	f.defs = defs
	for _, kind := range []space.ConstraintKind{space.Unique, space.ForeignKey, space.Check, space.NotNull, space.MaxLength} {
		for i := range lists {
			for j := range lists[i] {
				if c := &lists[i][j]; c.Unchecked == "" && c.Rule != nil && c.Rule.Kind == kind {
					if why := f.add(i, c); !c.Limited {
						c.Unchecked = why
					}
				}
			}
		}
	}
	return lists
}

// withStoredNames returns the constraints with the names that entries have for the columns. They differ after a declared rename.
func withStoredNames(level space.Level, spaces []space.Definition, tables []TableConstraints) []TableConstraints {
	stored := func(at int) func(string) string {
		var fields map[string]string
		if at >= 0 {
			fields = declared.AliasedColumns(&spaces[at], tables[at].Columns)
		}
		return func(column string) string { return cmp.Or(fields[column], column) }
	}
	all := slices.Clone(tables)
	for i := range all {
		t, own := &all[i], stored(i)
		t.List, t.KeyFields = slices.Clone(t.List), declared.RenamedNames(t.KeyFields, own)
		for j := range t.List {
			c := &t.List[j]
			c.Fields = declared.RenamedNames(c.Fields, own)
			if c.Rule != nil {
				c.Rule = new(declared.RenamedConstraint(c.Rule, own, stored(spaceNamed(spaces, c.Rule.Parent))))
			}
		}
		list := t.Limits.List()
		for j := range list {
			list[j].Field = own(list[j].Field)
		}
		var err error
		t.Limits, err = private.Space.NewLimitsAt(list, level)
		if err != nil { // they do not fit, which the follower of the limits reports
			t.Limits = spaces[i].Source.Limits
		}
	}
	return all
}

// add gives a space a constraint, or says why it cannot take it.
func (f *fitting) add(i int, c *Constraint) string {
	def, rule := &f.defs[i], *c.Rule
	switch {
	case slices.ContainsFunc(private.Space.ColumnRules(&def.Source).List(), func(x columnrule.Column) bool {
		return x.Rules&columnrule.Stale != 0 && slices.Contains(c.Fields, x.Field)
	}):
		return "the entries are still getting one of its columns after a migration"
	case rule.Kind <= space.ForeignKey && def.Lease > 0:
		return fmt.Sprintf("the entries of space %s have leases", def.Name)
	case slices.ContainsFunc(def.Constraints, func(o space.Constraint) bool { return o.Name == rule.Name && o.Kind != space.Referenced }):
		return "another constraint of the table has its name"
	}
	if why := f.append(i, &rule); why != "" || rule.Kind != space.ForeignKey {
		return why
	}
	why := f.refer(def.Name, &rule)
	if why != "" {
		def.Constraints = def.Constraints[:len(def.Constraints)-1]
	}
	return why
}

// refer adds the other side of a foreign key to its parent.
func (f *fitting) refer(child string, key *space.Constraint) string {
	at := spaceNamed(f.defs, key.Parent)
	parent := &f.defs[at]
	switch {
	case parent.Lease > 0, parent.MaxAttempts > 0:
		return fmt.Sprintf("the entries of space %s have leases, or a limit on attempts", parent.Name)
	case len(private.Space.KeyNames(parent)) == 0:
		return fmt.Sprintf("space %s has no key fields", parent.Name)
	case !slices.Equal(private.Space.IdentifyingNames(parent), key.ParentFields) && !slices.ContainsFunc(parent.Constraints, func(c space.Constraint) bool {
		return c.Kind == space.Unique && c.Condition == "" && slices.Equal(c.Fields, key.ParentFields)
	}):
		return fmt.Sprintf("space %s does not check that the values which it refers to are unique", parent.Name)
	}
	return f.append(at, &space.Constraint{
		Name: key.Name, Kind: space.Referenced, Fields: key.ParentFields, Parent: child, ParentFields: key.Fields, OnDelete: key.OnDelete,
	})
}

// append adds a constraint, unless a definition that is validated stepwise would then be invalid.
func (f *fitting) append(i int, c *space.Constraint) string {
	next := f.defs[i]
	next.Constraints = append(next.Constraints, *c)
	if f.stepwise[i] {
		if err := f.validate(i, &next); err != nil {
			return fmt.Sprintf("it does not fit into the definition (%v)", err)
		}
	}
	f.defs[i] = next
	return ""
}

// validate checks that the definition of a table is valid, and has room left for its defaults and for what the grid sets.
func (f *fitting) validate(i int, def *space.Definition) error {
	next := def.Clone()
	for j := range next.Constraints {
		private.Space.SetNumber(&next.Constraints[j], math.MaxUint32)
	}
	columns := private.Space.ColumnRules(&def.Source).Encoded()
	filler := columnrule.Column{Field: strings.Repeat("_", max(len(columns), f.tables[i].DefaultsBytes)+migrationBytes), Rules: columnrule.Computed}
	next.Source = space.Source{Limits: def.Source.Limits}
	private.Space.SetColumnRules(&next.Source, columnrule.NewTable(0, []columnrule.Column{filler}))
	return private.Space.ValidateAt(&next, f.level)
}

func spaceNamed(defs []space.Definition, name string) int {
	return slices.IndexFunc(defs, func(d space.Definition) bool { return d.Name == name })
}
