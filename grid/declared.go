package grid

import (
	"github.com/spacegrid/spacegrid/grid/internal/handle"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/declared"
)

// keepCurrent makes a remote handle track altered definitions from here on, as a member does.
func (g *Grid) keepCurrent() {
	if g.node == nil {
		g.remote.KeepCurrent()
	}
}

// current returns the current definition of a space, which must not be modified.
func (g *Grid) current(id space.ID) (*space.Definition, bool) {
	g.keepCurrent()
	return g.unguarded.State().SpaceByID(id)
}

// validateOp validates an operation against the current definition of its space.
func (g *Grid) validateOp(op *space.Op) error {
	if g.remote != nil {
		return g.remote.Conform(op)
	}
	def, ok := g.current(op.Space)
	if !ok {
		return nil // the partition reports the missing space
	}
	return declared.Conform(def, op)
}

// entry encodes a value for writing. stored are the fields that it was read from, or nil.
func (s *spaceCore) entry(v any, stored []byte) (Entry, error) {
	if err := s.checkOpen(); err != nil {
		return Entry{}, err
	}
	return handle.Validated(s.g.remote, func() (Entry, error) { return s.codec.Entry(&s.def, s.current(), v, stored) })
}

// current returns the current definition of the space, or nil if it was dropped or is not open.
func (s *spaceCore) current() *space.Definition {
	if s.g == nil {
		return nil
	}
	def, _ := s.g.current(s.def.ID)
	return def
}
