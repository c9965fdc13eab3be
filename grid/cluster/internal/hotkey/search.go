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
	m.Entries = v.overlay.appendMatches(m.Entries, q.Space, &filter)
	if len(m.Entries) == stored {
		return m, true
	}
	if q.Sorted { // an uncommitted write has no order number yet, which decides ties
		return m, false
	}
	v.sawOverlay, v.sawOverlayValue = true, true
	v.sortByPartition(q.Space, m.Entries)
	return m, true
}

// sortByPartition moves uncommitted matches to their places among the stored ones.
func (v *View) sortByPartition(id space.ID, entries []space.Entry) {
	state := v.sc.cfg.State()
	order := func(in space.PartitionID, e *space.Entry) uint64 {
		if e.Version != 0 {
			return e.Order
		}
		if p := v.l.Partition(in); p != nil {
			if stored, code := p.Get(id, e.Key); code == space.OK {
				return stored.Order
			}
		}
		return math.MaxUint64
	}
	slices.SortStableFunc(entries, func(a, b space.Entry) int {
		in := state.PartitionOf(id, a.Key)
		if other := state.PartitionOf(id, b.Key); other != in {
			return cmp.Compare(in, other)
		}
		return cmp.Compare(order(in, &a), order(in, &b))
	})
}
