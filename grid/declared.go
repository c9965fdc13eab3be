package grid

import (
	"bytes"
	"fmt"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/declared"
)

// keepCurrent makes a remote handle track altered definitions from here on, as a member does.
func (g *Grid) keepCurrent() {
	if g.node == nil {
		g.refresher.begin(g.unguarded)
	}
}

// current returns the current definition of a space, which must not be modified.
func (g *Grid) current(id space.ID) (*space.Definition, bool) {
	g.keepCurrent()
	return g.unguarded.State().SpaceByID(id)
}

// validateOp validates an operation against the current definition of its space.
func (g *Grid) validateOp(op *space.Op) error {
	def, ok := g.current(op.Space)
	if !ok {
		return nil // the partition reports the missing space
	}
	return declared.Conform(def, op)
}

// entry encodes a value for writing. It rejects a value that T could not decode after its
// conversion to the space's declared types.
func (s *Space[T]) entry(v *T) (Entry, error) {
	value, err := s.codec.encode(v)
	if err != nil {
		return Entry{}, err
	}
	e := Entry{Key: declared.Route(&s.def, s.codec.keyOf(v), value), Value: value, Kind: Fields}
	if e.Lease, err = s.codec.leaseOf(v); err != nil {
		return Entry{}, err
	}
	def, ok := s.g.current(s.def.ID)
	if !ok || len(def.Fields) == 0 {
		return e, nil
	}
	if e.Value, err = declared.Value(def, e.Key, Fields, value); err != nil || bytes.Equal(e.Value, value) {
		return e, err
	}
	if err := Unmarshal(e.Value, new(T)); err != nil {
		return Entry{}, &space.Error{
			Code: space.CodeInvalid, Detail: fmt.Sprintf("%T could not read this entry in the types that space %q declares: %v", *v, def.Name, err),
			Hint: "give its fields the declared types",
		}
	}
	return e, nil
}
