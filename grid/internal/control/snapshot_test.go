package control

import (
	"bytes"
	"errors"
	"testing"

	"github.com/spacegrid/spacegrid/grid/space"
)

// check says which invariant of State does not hold, or nil.
func (s *State) check() error { return errors.Join(s.checkStructure(), s.checkConditions()) }

// A replica refuses a snapshot with a condition that does not parse. A client reads it, and leaves that to the constraint's users.
func TestOnlyReplicasParseConditions(t *testing.T) {
	c := formedWith(t, space.NewestLevel, 1, Form{}, DefaultSettings(GroupsForMemory))
	c.gets(OK, &CreateSpace{Definition: space.Definition{
		Name: "items", Shape: space.ShapeFields, Constraints: []space.Constraint{{Name: "stocked", Kind: space.Check, Condition: "n > 0"}},
	}})
	def, _ := c.State().Space("items")
	def.Constraints[0].Condition = "n >"
	var snapshot bytes.Buffer
	if err := c.Snapshot(&snapshot); err != nil {
		t.Fatal(err)
	}
	if _, err := ReadState(bytes.NewReader(snapshot.Bytes())); err != nil {
		t.Errorf("a client refuses it: %v", err)
	}
	if _, corrupt := errors.AsType[*CorruptError](NewControl().Restore(&snapshot)); !corrupt {
		t.Error("a replica accepts it")
	}
}
