package control

import (
	"testing"

	"github.com/spacegrid/spacegrid/grid/space"
)

// A unique constraint on an expression, which an earlier release cannot parse, is refused below level 25.
func TestUniqueKeysNeedTheirLevel(t *testing.T) {
	folded := space.Constraint{Name: "u", Kind: space.Unique, Fields: []string{"email"}, Condition: `by lower(text($1), "ascii")`}
	alter := &AlterSpace{Space: 1, schema: SchemaChange{AddConstraints: []space.Constraint{folded}}}
	refused(t, controlAt(t, space.LevelColumns, usersSpace), alter, ErrInvalid)
	ok(t, controlAt(t, space.NewestLevel, usersSpace), alter)
}
