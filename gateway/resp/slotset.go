package resp

import "github.com/spacegrid/spacegrid/grid/space"

// slotSet is a set of the hash slots of some keys, and is cheap to clear. Slots are computed lazily
// on the first query, because most pipelines never make one.
type slotSet struct {
	keys  [][]byte // whose slots are not in bits yet
	bits  []uint64 // nil until the first query
	slots []uint16
}

// add keeps a key until clear.
func (s *slotSet) add(key []byte) { s.keys = append(s.keys, key) }

func (s *slotSet) any() bool { return len(s.keys)+len(s.slots) > 0 }

func (s *slotSet) has(slot uint16) bool {
	if s.bits == nil {
		s.bits = make([]uint64, space.Slots/64)
	}
	for _, key := range s.keys {
		if at := space.Slot(key); !s.marked(at) {
			s.bits[at/64] |= 1 << (at % 64)
			s.slots = append(s.slots, at)
		}
	}
	clear(s.keys)
	s.keys = s.keys[:0]
	return s.marked(slot)
}

func (s *slotSet) marked(slot uint16) bool { return s.bits[slot/64]>>(slot%64)&1 == 1 }

func (s *slotSet) clear() {
	for _, slot := range s.slots {
		s.bits[slot/64] = 0
	}
	if clear(s.keys); cap(s.keys) > pipelineKeepReplies {
		s.keys = nil
	}
	s.keys, s.slots = s.keys[:0], s.slots[:0]
}
