package group

import "github.com/spacegrid/spacegrid/grid/space"

// MaxFoundBytes limits the keys and values in one response to a read or a search, not counting its last
// entry, so that a small request cannot produce a response of gigabytes.
const MaxFoundBytes = 4 << 20

// Current returns a partition if this group has its newest state, even if it is frozen. Otherwise
// it returns nil.
func (h *Group) Current(id space.PartitionID) *Hosted {
	if p := h.FSM.Partition(id); p != nil {
		return p
	}
	if table := h.Control.State().Table; int(id) < len(table) && table[id] == h.ID {
		return h.FSM.PartitionOrFrozen(id)
	}
	return nil
}

// FieldsOf returns the fields of an entry, nil if it has none.
func FieldsOf(e *space.Entry) []byte {
	if e.Kind != space.KindFields {
		return nil
	}
	return e.Value
}
