package lua

import "strings"

// A loop such as s = s .. x would copy s each time, and its garbage would count quadratically. So a run remembers the buffers
// of its latest long results. A concatenation that starts with one of those appends to its buffer, which grows
// geometrically. Earlier strings are prefixes of the buffer, and never change.

const (
	// minGrowingBytes is the least size of a result whose buffer is remembered.
	minGrowingBytes = 256
	// growingSlots is the number of strings that a loop can build side by side.
	growingSlots = 8
)

// growingString is the buffer of a result.
type growingString struct {
	text    strings.Builder
	initial int // its length before the first append
	used    int // growingStrings.clock at its last use
}

// growingStrings replaces its least recently used buffer.
type growingStrings struct {
	slots [growingSlots]growingString
	clock int
}

// join concatenates strings that have size bytes together, and charges for the memory.
func (s *State) join(parts []Value, size int) Value {
	if size < minGrowingBytes {
		var text strings.Builder
		s.Allocate(stringBytes + size)
		text.Grow(size)
		return appendStrings(&text, parts)
	}
	if s.growing == nil {
		s.growing = &growingStrings{}
	}
	g, continues := s.growing.slotFor(string(parts[0].(String)))
	if continues && size <= g.text.Cap() {
		s.Allocate(stringBytes)
		return appendStrings(&g.text, parts[1:])
	}
	if !continues {
		g.initial = size
	}
	// The spare room is what the string has gained so far, so one that is not appended to gets none.
	capacity := size + min(size-g.initial, size/2)
	s.Allocate(stringBytes + capacity)
	g.text.Reset()
	g.text.Grow(capacity)
	return appendStrings(&g.text, parts)
}

// slotFor returns the slot that holds head, or else the one to replace.
func (gs *growingStrings) slotFor(head string) (g *growingString, continues bool) {
	g = &gs.slots[0]
	for i := 0; i < growingSlots && !continues; i++ {
		slot := &gs.slots[i]
		if continues = head != "" && slot.text.String() == head; continues || slot.used < g.used {
			g = slot
		}
	}
	gs.clock++
	g.used = gs.clock
	return g, continues
}

func appendStrings(text *strings.Builder, parts []Value) Value {
	for _, v := range parts {
		text.WriteString(string(v.(String)))
	}
	return String(text.String())
}
