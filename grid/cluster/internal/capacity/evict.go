package capacity

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/eviction"
	"github.com/spacegrid/spacegrid/grid/cluster/internal/group"
	"github.com/spacegrid/spacegrid/grid/cluster/internal/growth"
	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
	"github.com/spacegrid/spacegrid/internal/sys/seal"
	"github.com/spacegrid/spacegrid/internal/sys/wake"
)

const (
	// Thresholds in percent of the limit. Eviction starts above evictFrom and aims at evictTo, so it runs in batches and ahead
	// of the writes. Those wait above evictHold, which leaves room for the ones in flight.
	evictFrom = 95
	evictTo   = 94
	evictHold = 98
	// drainUntil is the percentage up to which transactions that take work from a queue pass a limit that refuses other
	// writes. Otherwise workers that write a lock for each job could not empty a full queue.
	drainUntil = 110
	// evictTime is the timeout of one pass, so that a group without a quorum does not stop the eviction in others for long.
	evictTime = time.Second
	// evictAgain is the pause of a waiting write after a pass that has freed nothing.
	evictAgain = 5 * time.Millisecond
	// evictPatience is how long writes wait for other leaders to delete colder entries, before this member deletes its own.
	evictPatience = 300 * time.Millisecond // three rounds of a leader
	// entryOverheadBytes is an upper estimate of the memory that an entry takes beside its key and value.
	entryOverheadBytes = 128
)

// Evictor keeps the spaces that have an eviction policy within their limits. There is one on each member.
//
// It samples the entries of all of the member's replicas, so that the coldest go first whichever group has them, and
// proposes the victims of the groups that the member leads. The other leaders come to the same conclusion about theirs.
type Evictor struct {
	n      *Manager
	cached atomic.Pointer[evictingSpaces]
	due    chan struct{} // capacity 1
	passed wake.Notifier // signals the end of a pass over all pools
	uses   useSender
	rooms  cacheRooms

	counting sync.Mutex // guards evicted and evictedTotal
	evicted  map[space.ID]uint64
	// evictedTotal includes the spaces that were dropped.
	evictedTotal uint64
}

func (e *Evictor) init(n *Manager) {
	e.n, e.due, e.evicted = n, make(chan struct{}, 1), map[space.ID]uint64{}
	e.uses.n, e.uses.due, e.uses.peers = n, make(chan struct{}, 1), map[control.MemberID]*unsentUses{}
}

// Admit blocks until the spaces that a command grows are below evictHold. It fails with space.CodeFull at until or when
// ctx ends, and at once if nothing can be deleted. It records the uses of a command that it admits.
func (e *Evictor) Admit(ctx context.Context, h *group.Group, home space.PartitionID, c *space.Command, until time.Time) error {
	for _, id := range e.Crowded(c.Ops) {
		if growth.Of(c.Ops) < growth.Adds || !grows(h, home, c, id) {
			continue
		}
		if err := e.awaitRoom(ctx, id, until); err != nil && (!drains(h, home, c) || !e.hasRoomToDrain(id)) {
			return err
		}
	}
	e.NoteOps(h.ID, c.Ops)
	return nil
}

// hasRoomToDrain reports whether a space is within drainUntil.
func (e *Evictor) hasRoomToDrain(id space.ID) bool {
	pool := e.spaces().poolOf[id]
	return pool != nil && e.count(pool).estimate <= pool.percent(drainUntil)
}

// Crowded accounts for operations that are about to run, and returns those of their spaces that are above evictHold.
func (e *Evictor) Crowded(ops []space.Op) (ids []space.ID) {
	s := e.spaces()
	if len(s.pools) == 0 {
		return nil
	}
	bytes := int64(0)
	for i := range ops {
		id := ops[i].Space
		if bytes += mayAdd(&ops[i]); i+1 < len(ops) && ops[i+1].Space == id {
			continue
		}
		if pool := s.poolOf[id]; pool != nil && !slices.Contains(ids, id) && !e.spend(pool, bytes) {
			ids = append(ids, id)
		}
		bytes = 0
	}
	return ids
}

// mayAdd estimates the bytes that an operation adds, to tell when a pool has to be measured again.
func mayAdd(o *space.Op) int64 {
	bytes := int64(entryOverheadBytes + len(o.Key) + len(o.Value))
	for i := range o.Mutations {
		bytes += int64(len(o.Mutations[i].Arg)) + int64(o.Mutations[i].Offset)
	}
	return bytes
}

// spend reports whether a pool is below evictHold, and starts the eviction if it is due.
func (e *Evictor) spend(pool *memoryPool, bytes int64) bool {
	if pool.credit.Add(-bytes) >= 0 {
		return true
	}
	use := e.measure(pool)
	left := pool.holdAt(use) - use.estimate
	pool.credit.Store(min(use.limit/creditDivisor, left))
	if use.estimate > use.percent(evictFrom) && pool.policy.Deletes() {
		wake.Signal(e.due)
	}
	return left >= 0
}

func (e *Evictor) awaitRoom(ctx context.Context, id space.ID, until time.Time) error {
	ctx, cancel := context.WithDeadline(ctx, until)
	defer cancel()
	var tried *memoryPool // by the last pass
	for before := int64(0); ; {
		pool := e.spaces().poolOf[id]
		if pool == nil {
			return nil
		}
		use := e.measure(pool)
		used := use.estimate
		switch {
		case used <= pool.holdAt(use):
			return nil
		case !pool.policy.Deletes():
			return rpc.NoRoom(pool.full()+", and has the policy "+pool.policy.String(), "delete entries, raise the limit, or choose a policy that evicts")
		case pool == tried && pool.exhausted.Load():
			return rpc.NoRoom(pool.full()+", and has no entry that the policy "+pool.policy.String()+" may evict", "delete entries, raise the limit, or choose another policy")
		case ctx.Err() != nil, pool == tried && used >= before && !backoff.Pause(ctx, evictAgain):
			return &space.Error{Code: space.CodeFull, Detail: pool.fullAt(use) + ", and eviction is behind", Hint: "nothing was changed; try again, or raise the limit"}
		}
		passed := e.passed.Changed()
		wake.Signal(e.due)
		select {
		case <-passed:
			tried, before = pool, used
		case <-ctx.Done():
		}
	}
}

// Check starts the eviction if any pool may need it. Leaders call it in each round, for growth that no write has announced.
func (e *Evictor) Check() {
	e.rooms.expire()
	if slices.ContainsFunc(e.spaces().pools, func(pool *memoryPool) bool { return pool.policy.Deletes() }) {
		wake.Signal(e.due)
	}
}

// run evicts whenever it is due, until the member closes.
func (e *Evictor) run() {
	var samples []eviction.Sample
	for {
		select {
		case <-e.due:
		case <-e.n.Ctx.Done():
			return
		}
		// At a sealed site evictions would count as lost deletes, and be repeated at the new primary.
		sealed := e.n.cfg.Monitor.Seal.State().Refusal(seal.Request) != nil
		for _, pool := range e.spaces().pools {
			use := e.measure(pool)
			if sealed || !pool.policy.Deletes() || use.estimate <= use.percent(evictFrom) {
				pool.exhausted.Store(false)
				pool.leftToOthers = time.Time{}
				continue
			}
			var proposed bool
			if samples, proposed = e.pass(pool, use, samples[:0]); proposed {
				wake.Signal(e.due)
			}
			clear(samples) // their keys keep slabs in memory
		}
		e.passed.Notify()
	}
}

// pass deletes one batch of a pool's entries, and reports whether it has. samples is scratch space.
func (e *Evictor) pass(pool *memoryPool, use poolUse, samples []eviction.Sample) (_ []eviction.Sample, proposed bool) {
	ctx, cancel := context.WithTimeout(e.n.Ctx, evictTime)
	defer cancel()
	excess := int64(float64(use.local) * (1 - float64(use.percent(evictTo))/float64(use.estimate)))
	plan := eviction.PlanFor(max(excess, 1), use.local, use.entries)
	ownOnly := !pool.leftToOthers.IsZero() && time.Since(pool.leftToOthers) > evictPatience
	complete := !ownOnly
	for h := range e.n.cfg.Groups {
		if !ownOnly || h.Leadership() != nil {
			var err error
			samples, err = e.sample(ctx, h, pool, float64(plan.Samples)/float64(max(use.entries, 1)), samples)
			complete = complete && err == nil
		}
	}
	pool.exhausted.Store(complete && len(samples) == 0)
	proposed = e.propose(ctx, eviction.Choose(pool.policy, samples, plan))
	switch {
	case proposed || ownOnly || use.estimate <= use.percent(evictHold):
		pool.leftToOthers = time.Time{}
	case pool.leftToOthers.IsZero() && len(samples) > 0:
		pool.leftToOthers = time.Now()
	}
	return samples, proposed
}

// errOldDefinition means that a partition has yet to get the policy that the control state has.
var errOldDefinition = errors.New("cluster: a partition has an earlier definition")

// sample appends about the given fraction of a pool's entries in one replica. After an error it may have missed some.
func (e *Evictor) sample(ctx context.Context, h *group.Group, pool *memoryPool, fraction float64, samples []eviction.Sample) ([]eviction.Sample, error) {
	var found []space.Candidate
	var stale error
	first, began := len(samples), time.Now()
	err := h.Raft.Inspect(ctx, func() {
		for _, p := range group.SortedPartitions(h.FSM.All()) {
			for _, def := range pool.spaces {
				_, entries := p.Charge(def.ID)
				if entries == 0 {
					continue
				}
				if has := p.Definition(def.ID); has.Evict != def.Evict || has.MemoryLimit != def.MemoryLimit {
					stale = errOldDefinition
					continue
				}
				found = p.Candidates(found[:0], def.ID, int(fraction*float64(entries))+1, rand.Uint64())
				for i := range found {
					samples = append(samples, eviction.Sample{Candidate: found[i], Partition: p.ID(), Space: def.ID, Lot: eviction.Lot(found[i].Key, began)})
				}
			}
		}
	})
	if err != nil {
		return samples, fmt.Errorf("cluster: sample entries to evict: %w", err)
	}
	tracked, now := e.spaces().tracked, time.Now()
	for i := first; i < len(samples); i++ {
		if t, ok := tracked[samples[i].Space]; ok {
			samples[i].Use = t.Use(eviction.Hash(samples[i].Key), now.Sub(t.since))
		}
	}
	return samples, stale
}

// propose deletes the victims in the groups that this member leads, and reports whether any command was applied. What
// fails is chosen again by a later pass.
func (e *Evictor) propose(ctx context.Context, victims []eviction.Sample) bool {
	byPlace := map[clockHand][]space.Candidate{}
	for i := range victims {
		at := clockHand{victims[i].Partition, victims[i].Space}
		byPlace[at] = append(byPlace[at], victims[i].Candidate)
	}
	var applied atomic.Bool
	var wg sync.WaitGroup
	for h := range e.n.cfg.Groups {
		var commands []group.SystemCommand
		for at, entries := range byPlace {
			if h.FSM.Partition(at.partition) != nil {
				commands = append(commands, group.SystemCommand{Partition: at.partition, Command: space.EvictCommand(at.space, entries)})
			}
		}
		if l := h.Leadership(); l != nil && len(commands) > 0 {
			wg.Go(func() {
				if err := l.ProposeSystem(ctx, commands); err != nil {
					h.Log.Debug("an eviction is put off", "err", err)
					return
				}
				applied.Store(true)
			})
		}
	}
	wg.Wait()
	return applied.Load()
}

// EvictedCounts returns how many entries this member's replicas have evicted since it started, in one space and in all.
func (e *Evictor) EvictedCounts(id space.ID) (inSpace, total uint64) {
	e.counting.Lock()
	defer e.counting.Unlock()
	for h := range e.n.cfg.Groups {
		for _, p := range h.FSM.All() {
			if n := p.TakeEvicted(id); n > 0 {
				e.evicted[id] += n
				e.evictedTotal += n
			}
		}
	}
	return e.evicted[id], e.evictedTotal
}
