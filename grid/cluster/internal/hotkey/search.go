package hotkey

import (
	"cmp"
	"math"
	"slices"

	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
)

// SearchGroup returns all matches of the grid through an index of the group, ordered by partition and then by first
// write. A count check validates the result. It returns false if the partitions must be searched one by one.
//
// In a batch, the result includes the uncommitted writes. The check counts them too, because it is applied after their
// commands, so the search neither ends the batch nor keeps the next one waiting.
func (v *View) SearchGroup(q rpc.GroupSearch) (rpc.GroupMatches, bool) {
	if v.p.Level() < space.LevelIndexChecks {
		return rpc.GroupMatches{}, false
	}
	m, ok := v.l.SearchGroup(v.ctx, v.p, q)
	if !ok {
		return m, false
	}
	state := v.sc.cfg.State()
	for i := range m.Entries {
		// The check would count an expired entry until its removal is in the log, and only the leader can put it there.
		if e := &m.Entries[i]; e.Deadline != space.Never && e.Deadline <= v.Now(state.PartitionOf(q.Space, e.Key)) {
			return m, false
		}
	}
	v.q.searches.Store(true)
	if v.overlay.count(q.Space) == 0 {
		return m, true
	}

	filter, err := state.NewFilter(q.Space, q.Template, q.Predicate)
	if err != nil {
		return m, false
	}
	stored := len(m.Entries)
	m.Entries = slices.DeleteFunc(m.Entries, func(e space.Entry) bool { return v.overlay.has(q.Space, e.Key) })
	v.sawOverlay = v.sawOverlay || len(m.Entries) < stored
	stored = len(m.Entries)
	if m.Entries = v.overlay.appendMatches(m.Entries, q.Space, &filter); len(m.Entries) == stored {
		return m, true
	}
	v.sawOverlay, v.sawOverlayValue = true, true

	for i := stored; i < len(m.Entries); i++ {
		m.Entries[i].Order = v.orderOf(q.Space, m.Entries[i].Key)
	}
	slices.SortStableFunc(m.Entries, func(a, b space.Entry) int {
		return cmp.Or(cmp.Compare(state.PartitionOf(q.Space, a.Key), state.PartitionOf(q.Space, b.Key)), cmp.Compare(a.Order, b.Order))
	})
	return m, true
}

// orderOf returns the order number of an uncommitted write: that of the entry which it replaces, or else the highest.
func (v *View) orderOf(id space.ID, key []byte) uint64 {
	if p := v.l.Partition(v.sc.cfg.State().PartitionOf(id, key)); p != nil {
		if stored, code := p.Get(id, key); code == space.OK {
			return stored.Order
		}
	}
	return math.MaxUint64
}
