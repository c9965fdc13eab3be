package source

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/predicate"
	"github.com/spacegrid/spacegrid/internal/encoding/columnrule"
	"github.com/spacegrid/spacegrid/internal/encoding/sqlrule"
	"github.com/spacegrid/spacegrid/internal/entry/declared"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

// KindPrimaryKey is the Kind of a table's primary key.
const KindPrimaryKey = "primary-key"

// Refinement is the part of a Constraint that only Fit looks at. Its names are those of columns.
type Refinement struct {
	// Tests are the rules that check the constraint for one entry, beside its Rule or instead of it.
	Tests []sqlrule.Rule
	// NeedsRules says that the grid can check it only from the level on that has such rules.
	NeedsRules bool
	// Refers is set for a foreign key to a table of the same reader.
	Refers *Reference
}

// Reference is the parent's side of a foreign key.
type Reference struct {
	Space  string
	Fields []string
	// Lacks says why the grid may not have all children, as a clause. It is empty if it has them.
	Lacks string
}

// Fit completes ConstrainAt. It gives the spaces the Tests of their tables, and lists with each parent the foreign
// keys that only the database checks for it. It is pure.
func Fit(level space.Level, spaces []space.Definition, tables []TableConstraints) ([]space.Definition, [][]Constraint) {
	if level < private.Space.LevelRules() {
		tables = withoutRules(tables)
	}
	defs, lists := ConstrainAt(level, spaces, tables)
	stored := make([]func(string) string, len(defs))
	for i := range defs {
		fields := declared.AliasedColumns(&spaces[i], tables[i].Columns)
		stored[i] = func(column string) string { return cmp.Or(fields[column], column) }
		markUndeclared(&defs[i], lists[i], stored[i])
		addTests(&defs[i], lists[i], stored[i], tables[i].DefaultsBytes)
	}
	for i := range lists {
		for j := range tables[i].List {
			c := lists[i][j]
			if c.Refers == nil {
				continue
			}
			if why, at := cmp.Or(c.Unchecked, c.Partial, c.Refers.Lacks), spaceNamed(defs, c.Refers.Space); why != "" && at >= 0 {
				lists[at] = append(lists[at], Constraint{
					Name: c.Name, Kind: space.Referenced.String(), Fields: declared.RenamedNames(c.Refers.Fields, stored[at]), On: Updates | Deletes,
					Unchecked: fmt.Sprintf("space %s refers to it, and %s", defs[i].Name, why),
				})
			}
		}
	}
	return defs, lists
}

func withoutRules(tables []TableConstraints) []TableConstraints {
	tables = slices.Clone(tables)
	for i := range tables {
		tables[i].List = slices.Clone(tables[i].List)
		for j := range tables[i].List {
			c := &tables[i].List[j]
			if c.Tests = nil; c.NeedsRules && c.Unchecked == "" {
				c.Unchecked = fmt.Sprintf("the grid checks it from level %d on", private.Space.LevelRules())
			}
		}
	}
	return tables
}

// respelled matches the types whose values have several spellings, unless a space declares the type and so converts them.
var respelled = regexp.MustCompile(`^(uuid|date|time|char\(\d+\)|timestamp(tz)?\([0-5]\))$`)

// markUndeclared marks the constraints that compare such a field in a space that is older than SQL types.
func markUndeclared(def *space.Definition, list []Constraint, stored func(string) string) {
	for i := range list {
		for _, r := range list[i].Tests {
			if r.Kind != sqlrule.Value || !respelled.MatchString(r.Text) {
				continue
			}
			field := stored(r.Fields[0])
			if !slices.ContainsFunc(def.Fields, func(f space.Field) bool { return f.Path == field && f.SQL == "" }) {
				continue
			}
			for j := range list {
				c := &list[j]
				compares := c.Rule != nil && c.Rule.Kind <= space.Check || c.Kind == space.Check.String() || c.Kind == KindPrimaryKey && len(c.Tests) == 0
				if compares && slices.Contains(c.Fields, field) {
					c.Partial = cmp.Or(c.Partial, fmt.Sprintf("the space does not declare the type of field %s", field))
				}
			}
		}
	}
}

// addTests replaces the rules of a definition. It marks the constraints in list whose tests it cannot take.
func addTests(def *space.Definition, list []Constraint, stored func(string) string, defaultsBytes int) {
	var rules []sqlrule.Rule
	for i := range list {
		c := &list[i]
		for j := 0; j < len(c.Tests) && c.Unchecked == ""; j++ {
			r := c.Tests[j]
			switch r.Fields = declared.RenamedNames(r.Fields, stored); {
			case r.Kind == sqlrule.Value && declares(def, &r):
			case r.Kind != sqlrule.Value && isStale(def, r.Fields):
				c.Unchecked = "the entries are still getting one of its columns after a migration"
			default:
				rules = append(rules, r)
			}
		}
	}
	set, err := sqlrule.NewSet(rules)
	if private.Space.SetRules(&def.Source, set); err == nil && !set.IsZero() {
		err = hasRoom(def, defaultsBytes)
	}
	if err == nil {
		return
	}
	private.Space.SetRules(&def.Source, sqlrule.Set{})
	for i := range list {
		if c := &list[i]; len(c.Tests) > 0 && c.NeedsRules {
			c.Unchecked = cmp.Or(c.Unchecked, fmt.Sprintf("it does not fit into the definition (%v)", err))
		}
	}
}

// declares reports whether the declaration of a field and its limit refuse all that a Value rule would.
func declares(def *space.Definition, r *sqlrule.Rule) bool {
	at := slices.IndexFunc(def.Fields, func(f space.Field) bool { return f.Path == r.Fields[0] })
	if at < 0 || strings.HasSuffix(r.Text, "[]") {
		return false
	}
	switch f := &def.Fields[at]; r.Text {
	case "bool":
		return f.Type == predicate.Bool
	case "int2", "int4", "int8":
		return f.Type == predicate.Int
	case "bytea":
		return f.Type == predicate.Bytes
	case "uuid":
		return f.SQL == r.Text
	default:
		return strings.HasPrefix(r.Text, "enum(") && f.SQL == r.Text || strings.HasPrefix(r.Text, "timestamp") && f.Type == predicate.Time ||
			f.Type == predicate.Decimal && r.Text == fmt.Sprintf("numeric(%d,%d)", f.Precision, f.Scale)
	}
}

func isStale(def *space.Definition, fields []string) bool {
	return slices.ContainsFunc(private.Space.ColumnRules(&def.Source).List(), func(x columnrule.Column) bool {
		return x.Rules&columnrule.Stale != 0 && slices.Contains(fields, x.Field)
	})
}

// hasRoom checks that a definition is valid with its defaults, and with what the grid adds to it.
func hasRoom(def *space.Definition, defaultsBytes int) error {
	const numberBytes = 5 // of each constraint
	next := def.Clone()
	size := max(len(private.Space.ColumnRules(&def.Source).Encoded()), defaultsBytes) + migrationBytes + numberBytes*len(def.Constraints)
	private.Space.SetColumnRules(&next.Source, columnrule.NewTable(0, []columnrule.Column{{Field: strings.Repeat("_", size), Rules: columnrule.Computed}}))
	return next.Validate()
}
