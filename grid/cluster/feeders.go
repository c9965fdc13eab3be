package cluster

import (
	"sync"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/group"
	"github.com/spacegrid/spacegrid/grid/space"
)

// feederSelector decides which replica on a member feeds a partition to the store, or to the sinks.
// During a move two groups have the partition, and their local replicas apply their logs in no
// particular order. The selector picks the copy with the higher epoch, which is the newer one.
type feederSelector struct {
	// begin and end must not block.
	begin func(*groupReplica, space.PartitionID)
	end   func(space.PartitionID)

	mu     sync.Mutex
	offers map[*groupReplica]map[space.PartitionID]*group.Hosted
	by     map[space.PartitionID]*groupReplica
	// barred is a partition that is being deleted from the store, and must not be fed until that is
	// done.
	barred *space.PartitionID
}

// offer replaces the set of partitions that a replica can feed. has is called under the lock, so
// the last caller reports the newest set; a nil has offers nothing. If anew is true, the replica's
// current feeds are restarted.
func (f *feederSelector) offer(h *groupReplica, anew bool, has func() map[space.PartitionID]*group.Hosted) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.offers == nil {
		f.offers, f.by = map[*groupReplica]map[space.PartitionID]*group.Hosted{}, map[space.PartitionID]*groupReplica{}
	}
	before := f.offers[h]
	if delete(f.offers, h); has != nil {
		f.offers[h] = has()
	}
	for id, p := range f.offers[h] {
		f.chooseLocked(id, f.by[id] == h && (anew || before[id] != p))
	}
	for id := range before {
		f.chooseLocked(id, false)
	}
}

func (f *feederSelector) chooseLocked(id space.PartitionID, anew bool) {
	if f.barred != nil && *f.barred == id {
		return
	}
	var best *groupReplica
	for h, has := range f.offers {
		if p := has[id]; p != nil && (best == nil || p.EpochInfo().Epoch > f.offers[best][id].EpochInfo().Epoch) {
			best = h
		}
	}
	switch {
	case best == nil && f.by[id] != nil:
		delete(f.by, id)
		f.end(id)
	case best != nil && (anew || best != f.by[id]):
		f.by[id] = best
		f.begin(best, id)
	}
}

// feeder returns the replica that feeds a partition, or nil.
func (f *feederSelector) feeder(id space.PartitionID) *groupReplica {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.by[id]
}

// unfed runs fn if no replica feeds a partition, and keeps feeds from starting while fn runs. It
// must not be called concurrently.
func (f *feederSelector) unfed(id space.PartitionID, fn func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.by[id] != nil {
		return
	}
	f.barred = &id
	f.mu.Unlock()
	fn()
	f.mu.Lock()
	f.barred = nil
	f.chooseLocked(id, false)
}

// memberFeeds holds a member's selectors for its store and its sinks.
type memberFeeds struct{ store, sinks feederSelector }

func (f *memberFeeds) init(store Store, sinks Sinks) {
	f.store.end = func(p space.PartitionID) { store.Detach(p) }
	f.store.begin = func(h *groupReplica, p space.PartitionID) {
		if err := store.Attach(p, &storeSource{h: h, id: p}); err != nil {
			h.Log.Error("the store does not take a partition", "partition", p, "err", err)
		}
	}
	f.sinks.end = func(p space.PartitionID) { sinks.Unlead(p) }
	f.sinks.begin = func(h *groupReplica, p space.PartitionID) { sinks.Lead(p, &storeSource{h: h, id: p, external: true}) }
}
