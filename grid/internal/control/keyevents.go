package control

import (
	"github.com/spacegrid/spacegrid/grid/internal/codec"
	"github.com/spacegrid/spacegrid/grid/space"
)

const (
	kindSetKeyEvents commandKind = 100
	fieldKeyEvents   uint64      = 50

	maxKeyEventsBytes = 64
)

// SetKeyEvents sets which keyspace events the Redis ports publish. Flags is text that this package does
// not look into. From space.LevelStructures on.
type SetKeyEvents struct{ Flags string }

// KeyEvents returns the flags of the last SetKeyEvents, or "".
func KeyEvents(s *State) string { return s.keyEvents }

func (*SetKeyEvents) kind() commandKind { return kindSetKeyEvents }

func (c *SetKeyEvents) encode(e *codec.Encoder) { e.String(c.Flags) }

func (c *SetKeyEvents) apply(d *draft) Reply {
	if d.Level < space.LevelStructures {
		return refuse(CodeLevel, "keyspace events need level %d, and the grid is at %d", space.LevelStructures, d.Level)
	}
	if d.keyEvents != c.Flags {
		d.keyEvents, d.changed = c.Flags, true
	}
	return Reply{}
}
