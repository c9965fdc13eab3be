package source

import (
	"fmt"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

// A space takes the constraints that fit into its definition at the grid's level. The others say so, and an invalid one costs no other.
func TestConstraintsFitTheLevel(t *testing.T) {
	const n = 300
	check := func(name, condition string) Constraint {
		return Constraint{Name: name, Rule: &space.Constraint{Name: name, Kind: space.Check, Condition: condition}}
	}
	table := TableConstraints{List: []Constraint{check("malformed", "a >")}}
	for i := range n {
		table.List = append(table.List, check(fmt.Sprint("c", i), fmt.Sprint("a <> ", i)))
	}
	for level, want := range map[space.Level]func(int) bool{
		space.LevelColumns: func(got int) bool { return got > 0 && got <= space.MaxConstraints },
		space.NewestLevel:  func(got int) bool { return got == n },
	} {
		defs, lists := ConstrainAt(level, []space.Definition{{Name: "t", Shape: space.ShapeFields}}, []TableConstraints{table})
		left := 0
		for _, c := range lists[0] {
			if strings.Contains(c.Unchecked, "it does not fit") {
				left++
			}
		}
		if got := len(defs[0].Constraints); !want(got) || got+left != n+1 || private.Space.ValidateAt(&defs[0], level) != nil {
			t.Errorf("at level %d, the space takes %d constraints, and %d are left to the database", level, got, left)
		}
	}
}
