package capacity

import (
	"context"
	"hash/maphash"
	"sync"
	"sync/atomic"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/group"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
)

const (
	// Thresholds in percent of a space's memory limit, and of a partition's equal share of it. Eviction starts at
	// archiveFrom and continues down to archiveTo. The margin above archiveFrom absorbs the writes of
	// one leader round and entries that the stores do not have yet. Writes wait from archiveHold on,
	// which leaves room below the limit for those in flight.
	archiveFrom = 80
	archiveTo   = space.ArchivedTo
	archiveHold = 92
	// archiveLook is how many entries of a partition one round scans. The scan blocks Apply for a
	// fraction of a millisecond.
	archiveLook = 2048
)

// clockHand identifies a scan over one space in one partition, such as the hand of the CLOCK
// algorithm in evict.
type clockHand struct {
	partition space.PartitionID
	space     space.ID
}

// Evict reloads archived entries that have become hot, and then evicts entries of spaces that are
// near their memory limit. It uses the CLOCK (second chance) algorithm: the scan cycles through a
// space and skips an entry once if it was used since the last pass.
func (a *Archiver) Evict(ctx context.Context, l *group.Leadership) error {
	if err := a.reloadHot(ctx, l); err != nil {
		return err
	}
	s := a.Control.State()
	var commands []group.SystemCommand
	crowded := map[space.ID]crowdedSpace{}
	for i := range s.Spaces {
		def := &s.Spaces[i]
		if !def.Archives() {
			continue
		}
		share, use := def.Share(len(s.Table)), a.member.useOf(def.ID, def.MemoryLimit)
		if use.uneven || use.above(archiveFrom) {
			pinned, err := allPinned(ctx, a.Group, def.ID)
			if err != nil {
				return err
			}
			// The limit is for all groups together. A group with nothing to evict has to wait for the others.
			crowded[def.ID] = crowdedSpace{full: pinned && use.above(archiveHold) && a.member.pinnedEverywhere(ctx, def.ID)}
			if pinned {
				continue
			}
		}
		for id, p := range a.FSM.All() {
			excess := use.excessOf(p.Resident(def.ID), share)
			if excess == 0 {
				continue
			}
			c, err := a.victims(ctx, p, def.ID, excess)
			if err != nil {
				return err
			}
			commands = append(commands, group.SystemCommand{Partition: id, Command: c})
		}
	}
	a.crowded.Store(&crowded)
	return l.ProposeSystem(ctx, commands)
}

// excessOf returns the bytes to evict from a partition. Each keeps to its share. If some cannot, and the space as a
// whole is above archiveFrom, all give up the same fraction.
func (u spaceUse) excessOf(resident, share int64) (bytes int64) {
	if resident >= share*archiveFrom/100 {
		bytes = resident - share*archiveTo/100
	}
	if u.above(archiveFrom) {
		kept := float64(u.limit*archiveTo/100) / float64(u.resident)
		bytes = max(bytes, int64(float64(resident)*(1-kept)))
	}
	return bytes
}

// allPinned reports whether no entry of a space in this group can be evicted, however long a write waits.
func allPinned(ctx context.Context, h *group.Group, id space.ID) (bool, error) {
	pinned := true
	for _, p := range h.FSM.All() {
		if err := h.Raft.Inspect(ctx, func() { pinned = p.Pinned(id, archiveLook) }); err != nil || !pinned {
			return false, err
		}
	}
	return true, nil
}

func (a *Archiver) victims(ctx context.Context, p *group.Hosted, id space.ID, bytes int64) (space.Command, error) {
	at := clockHand{p.ID(), id}
	var orders []uint64
	err := a.Raft.Inspect(ctx, func() {
		spare := func(key []byte) bool { return a.recency.testAndClear(id, key) }
		orders, a.clockHands[at] = p.Victims(nil, id, a.clockHands[at], bytes, archiveLook, spare)
	})
	return space.ArchiveCommand(id, orders), err
}

// accessTracker records which entries of spaces with a memory limit were used recently. It is a
// direct-mapped table of key hashes in which the latest use wins. A collision can only make an entry
// leave memory earlier.
type accessTracker struct {
	once  sync.Once
	seed  maphash.Seed
	marks []atomic.Uint32

	reads sync.Map // space.ID to *readCounters

	mu     sync.Mutex
	wanted []rpc.Get // archived entries that were read more than once
}

// NoteHit records a read that was served from memory, in a partition that archives.
func (a *Archiver) NoteHit(get *rpc.Get) { a.recency.hit(get) }

// Reads returns how many reads by key of a space were served from memory, and how many went to the archive.
func (a *Archiver) Reads(id space.ID) (hits, misses uint64) {
	reads := a.recency.readsOf(id)
	return reads.hits.Load(), reads.misses.Load()
}

// readCounters counts the reads by key of one space.
type readCounters struct{ hits, misses atomic.Uint64 }

func (r *accessTracker) readsOf(id space.ID) *readCounters {
	if x, ok := r.reads.Load(id); ok {
		return x.(*readCounters)
	}
	x, _ := r.reads.LoadOrStore(id, new(readCounters))
	return x.(*readCounters)
}

const (
	recencyMarks = 1 << 18 // 1 MiB for each group that has such spaces
	maxWanted    = 4096    // further entries stay archived
)

func (r *accessTracker) at(id space.ID, key []byte) (*atomic.Uint32, uint32) {
	r.once.Do(func() { r.seed, r.marks = maphash.MakeSeed(), make([]atomic.Uint32, recencyMarks) })
	v := maphash.Bytes(r.seed, key) ^ uint64(id)
	return &r.marks[v%recencyMarks], uint32(v>>32) | 1
}

// used marks entries as recently used.
func (r *accessTracker) used(gets []rpc.Get) {
	for i := range gets {
		if mark, v := r.at(gets[i].Space, gets[i].Key); mark.Load() != v {
			mark.Store(v)
		}
	}
}

// hit records a read that was served from memory.
func (r *accessTracker) hit(get *rpc.Get) {
	r.readsOf(get.Space).hits.Add(1)
	r.used([]rpc.Get{*get})
}

// missed records a read that went to the archive. An entry that is found there for the second time is
// queued for reloadHot.
func (r *accessTracker) missed(get *rpc.Get, found bool) {
	r.readsOf(get.Space).misses.Add(1)
	if !found {
		return
	}
	mark, v := r.at(get.Space, get.Key)
	if mark.Swap(v) != v {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.wanted) < maxWanted {
		r.wanted = append(r.wanted, rpc.Get{Partition: get.Partition, Space: get.Space, Key: append([]byte(nil), get.Key...)})
	}
}

// testAndClear reports whether an entry is marked as used, and clears the mark.
func (r *accessTracker) testAndClear(id space.ID, key []byte) bool {
	mark, v := r.at(id, key)
	return mark.CompareAndSwap(v, 0)
}

func (r *accessTracker) take() []rpc.Get {
	r.mu.Lock()
	defer r.mu.Unlock()
	wanted := r.wanted
	r.wanted = nil
	return wanted
}

// reloadHot loads the archived entries that were recently read more than once.
func (a *Archiver) reloadHot(ctx context.Context, l *group.Leadership) error {
	by := map[clockHand][]rpc.Get{}
	for _, g := range a.recency.take() {
		at := clockHand{g.Partition, g.Space}
		by[at] = append(by[at], g)
	}
	for at, gets := range by {
		p := a.FSM.Partition(at.partition)
		if p == nil {
			continue
		}
		if err := a.loadFrom(ctx, l, p, gets); err != nil {
			return err
		}
	}
	return nil
}
