package cluster

import (
	"context"
	"fmt"
	"hash/maphash"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/backoff"
)

const (
	// Entries begin to go to the archive when a space has used so many percent of its
	// share of memory, and go until it is back at the lower mark. What lies between is
	// written in one round of the duties, or waits for the stores to have it. Writes wait
	// from archiveHold on: what is under way by then has room below the limit.
	archiveFrom = 80
	archiveTo   = space.ArchivedTo
	archiveHold = 92
	// archiveLook is how many entries of a partition one round looks at, all of them
	// while nothing is applied: a fraction of a millisecond.
	archiveLook = 2048
)

// clockHand is a place in the order of a space's entries that goes round and round.
type clockHand struct {
	partition space.PartitionID
	space     space.ID
}

// evict lets entries of spaces with a memory limit rest in the stores alone, and
// brings those back that were asked for again. It goes round: an entry that was used
// since the last time is let off once.
func (a *archiver) evict(ctx context.Context, l *leadership) error {
	if err := a.reloadHot(ctx, l); err != nil {
		return err
	}
	s := a.control.State()
	var commands []systemCommand
	for i := range s.Spaces {
		def := &s.Spaces[i]
		if def.MemoryLimit == 0 {
			continue
		}
		share := def.Share(len(s.Table))
		for id, p := range a.fsm.all() {
			if p.Resident(def.ID) < share*archiveFrom/100 {
				continue
			}
			c, err := a.victims(ctx, p, def.ID, p.Resident(def.ID)-share*archiveTo/100)
			if err != nil {
				return err
			}
			commands = append(commands, systemCommand{id, c})
		}
	}
	return a.proposeSystem(ctx, l, commands)
}

func (a *archiver) victims(ctx context.Context, p *hostedPartition, id space.ID, bytes int64) (space.Command, error) {
	at := clockHand{p.ID(), id}
	var orders []uint64
	err := a.group.Inspect(ctx, func() {
		spare := func(key []byte) bool { return a.recency.testAndClear(id, key) }
		orders, a.clockHands[at] = p.Victims(nil, id, a.clockHands[at], bytes, archiveLook, spare)
	})
	return space.ArchiveCommand(id, orders), err
}

// awaitMemory waits until the spaces that a command adds to have room, no longer than until.
func (a *archiver) awaitMemory(ctx context.Context, p *hostedPartition, c *space.Command, until time.Time) error {
	if demandOf(c) != demandsRoom {
		return nil
	}
	partitions := len(a.control.State().Table)
	for i := range c.Ops {
		id := c.Ops[i].Space
		limit := p.MemoryLimit(id)
		if limit == 0 || i > 0 && id == c.Ops[i-1].Space {
			continue
		}
		for p.Resident(id) > limit/int64(partitions)*archiveHold/100 {
			if !time.Now().Before(until) || !backoff.Pause(ctx, backpressureEvery) {
				return a.noMemory(id)
			}
		}
	}
	return nil
}

// noMemory refuses a write to a space that has no room left.
func (a *archiver) noMemory(id space.ID) error {
	name := fmt.Sprint(id)
	if def, ok := a.control.State().SpaceByID(id); ok {
		name = strconv.Quote(def.Name)
	}
	return &space.Error{
		Code: space.CodeFull, Detail: fmt.Sprintf("space %s has used its memory limit up, and its entries cannot go to the archive", name),
		Hint: "those with a lease never do: raise or lift the limit; if they have none, a member's store is behind: see spacegrid pump status",
	}
}

// accessTracker remembers which entries of spaces with a memory limit were used lately: a
// place for each hash, in which the last one stands. Two entries that share a place
// cost each other nothing but their time in memory.
type accessTracker struct {
	once  sync.Once
	seed  maphash.Seed
	marks []atomic.Uint32

	reads sync.Map // by space.ID, *reads

	mu     sync.Mutex
	wanted []Get // archived, and asked for more than once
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
	maxWanted    = 4096    // more are left where they are
)

func (r *accessTracker) at(id space.ID, key []byte) (*atomic.Uint32, uint32) {
	r.once.Do(func() { r.seed, r.marks = maphash.MakeSeed(), make([]atomic.Uint32, recencyMarks) })
	v := maphash.Bytes(r.seed, key) ^ uint64(id)
	return &r.marks[v%recencyMarks], uint32(v>>32) | 1
}

// used notes that entries were used.
func (r *accessTracker) used(gets []Get) {
	for i := range gets {
		if mark, v := r.at(gets[i].Space, gets[i].Key); mark.Load() != v {
			mark.Store(v)
		}
	}
}

// hit notes that an entry was read in memory.
func (r *accessTracker) hit(get *Get) {
	r.readsOf(get.Space).hits.Add(1)
	r.used([]Get{*get})
}

// missed notes that the archive was asked for an entry. One that is there comes back
// the second time.
func (r *accessTracker) missed(get *Get, found bool) {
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
		r.wanted = append(r.wanted, Get{Partition: get.Partition, Space: get.Space, Key: append([]byte(nil), get.Key...)})
	}
}

// testAndClear reports whether an entry was used since it was last asked.
func (r *accessTracker) testAndClear(id space.ID, key []byte) bool {
	mark, v := r.at(id, key)
	return mark.CompareAndSwap(v, 0)
}

func (r *accessTracker) take() []Get {
	r.mu.Lock()
	defer r.mu.Unlock()
	wanted := r.wanted
	r.wanted = nil
	return wanted
}

// reloadHot loads the entries that were read more than once lately.
func (a *archiver) reloadHot(ctx context.Context, l *leadership) error {
	by := map[clockHand][]Get{}
	for _, g := range a.recency.take() {
		at := clockHand{g.Partition, g.Space}
		by[at] = append(by[at], g)
	}
	for at, gets := range by {
		p := a.fsm.partition(at.partition)
		if p == nil {
			continue
		}
		if err := a.loadFrom(ctx, l, p, gets); err != nil {
			return err
		}
	}
	return nil
}
