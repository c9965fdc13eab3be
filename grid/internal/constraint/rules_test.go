package constraint_test

import (
	"errors"
	"testing"

	"github.com/spacegrid/spacegrid/grid/internal/constraint"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// A program that cannot parse a condition refuses the writes that it would have to check.
func TestUnreadableConditionRefusesWrites(t *testing.T) {
	fields := msgp.AppendMapHeader(nil, 0)
	def := &space.Definition{Name: "items", Shape: space.ShapeFields, Constraints: []space.Constraint{
		{Name: "one", Kind: space.Unique, Fields: []string{"n"}, Condition: "n >"},
	}}
	if err := constraint.CheckEntry(def, []byte("k"), nil, fields); !errors.Is(err, space.ErrInvalid) {
		t.Errorf("the check of the entry: %v", err)
	}
	if err := constraint.Check(nil, []constraint.Change{{Def: def, Key: []byte("k"), After: fields}}); !errors.Is(err, space.ErrInvalid) {
		t.Errorf("the check of the transaction: %v", err)
	}
}
