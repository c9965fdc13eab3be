package cluster

import (
	"fmt"
	"iter"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/eviction"
	"github.com/spacegrid/spacegrid/grid/space"
)

// creditDivisor gives the part of a limit that writes may add between two measurements of its pool.
const creditDivisor = 256

// evictingSpaces are the spaces with an eviction policy, as of one control state.
type evictingSpaces struct {
	state   *State
	pools   []*memoryPool
	poolOf  map[space.ID]*memoryPool
	tracked map[space.ID]trackedSpace
}

// memoryPool is one memory limit, and the spaces that count against it: a single one, or all that share theirs.
type memoryPool struct {
	spaces []*space.Definition
	limit  int64
	policy space.Eviction

	credit    atomic.Int64 // the bytes that writes may add until the next measurement, which reads every partition
	exhausted atomic.Bool  // the last pass found nothing that the policy may delete
	// leftToOthers is since when writes wait although every victim is another leader's. Only evictor.run uses it.
	leftToOthers time.Time
}

// poolUse is a measurement of a pool.
type poolUse struct {
	local   int64 // bytes in this member's replicas
	entries int   // in the same
	// estimate extends local to all partitions. It is exact where every member holds every partition.
	estimate int64
}

// trackedSpace is a space whose policy is LRU or LFU.
type trackedSpace struct {
	*eviction.Table

	since       time.Time // the zero of the table's times
	byFrequency bool
}

// spaces returns the spaces with a policy in the current control state.
func (e *evictor) spaces() *evictingSpaces {
	for {
		old, state := e.cached.Load(), e.n.Cluster.State()
		if old != nil && old.state == state {
			return old
		}
		if s := e.spacesOf(state, old); e.cached.CompareAndSwap(old, s) {
			return s
		}
	}
}

// spacesOf keeps the tables of old, which may be nil.
func (e *evictor) spacesOf(state *State, old *evictingSpaces) *evictingSpaces {
	s := &evictingSpaces{state: state, poolOf: map[space.ID]*memoryPool{}, tracked: map[space.ID]trackedSpace{}}
	var shared *memoryPool
	for i := range state.Spaces {
		def := &state.Spaces[i]
		if def.Evict.ByRecency() || def.Evict.ByFrequency() {
			s.tracked[def.ID] = e.track(def, old)
		}
		if def.MemoryLimit == 0 || def.Archives() {
			continue
		}
		pool := shared
		if pool == nil || !def.SharedLimit {
			pool = &memoryPool{limit: def.MemoryLimit, policy: def.Evict}
			s.pools = append(s.pools, pool)
		}
		if def.SharedLimit {
			shared = pool
		}
		pool.spaces, s.poolOf[def.ID] = append(pool.spaces, def), pool
	}
	return s
}

func (e *evictor) track(def *space.Definition, old *evictingSpaces) (t trackedSpace) {
	if old != nil {
		t = old.tracked[def.ID]
	}
	if t.byFrequency = def.Evict.ByFrequency(); t.Table == nil {
		id := def.ID
		t.since, t.Table = time.Now(), eviction.NewTable(func() int {
			_, entries, _ := e.charge(id)
			return entries
		})
	}
	return t
}

func (e *evictor) measure(pool *memoryPool) (use poolUse) {
	for _, def := range pool.spaces {
		bytes, entries, partitions := e.charge(def.ID)
		use.local, use.entries = use.local+bytes, use.entries+entries
		if !def.Together && partitions > 0 {
			// A moving partition may be counted in two groups for a moment.
			bytes = bytes * int64(len(e.n.Cluster.State().Table)) / int64(partitions)
		}
		use.estimate += bytes
	}
	return use
}

// charge sums space.Partition.Charge over this member's partitions, and counts those.
func (e *evictor) charge(id space.ID) (bytes int64, entries, partitions int) {
	for h := range e.n.replicas() {
		for _, p := range h.FSM.All() {
			b, n := p.Charge(id)
			bytes, entries, partitions = bytes+b, entries+n, partitions+1
		}
	}
	return bytes, entries, partitions
}

// replicas yields this member's replicas of the groups that hold partitions.
func (n *localNode) replicas() iter.Seq[*groupReplica] {
	return func(yield func(*groupReplica) bool) {
		for i := range n.groups {
			if h := n.groups[i].Load(); h != nil && !yield(h) {
				return
			}
		}
	}
}

func (p *memoryPool) percent(n int64) int64 { return p.limit / 100 * n }

// full says that the pool is at its limit.
func (p *memoryPool) full() string {
	if p.spaces[0].SharedLimit {
		return fmt.Sprintf("the data of the Redis databases has reached maxmemory, %d bytes", p.limit)
	}
	return fmt.Sprintf("space %q has reached its memory limit of %d bytes", p.spaces[0].Name, p.limit)
}
