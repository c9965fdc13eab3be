package capacity

import (
	"fmt"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/eviction"
	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/status/overview"
)

// creditDivisor gives the part of a limit that writes may add between two measurements of its pool.
const creditDivisor = 256

// evictingSpaces are the spaces with an eviction policy, as of one control state.
type evictingSpaces struct {
	state   *control.State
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
	limit    int64 // see Evictor.limitOf
}

// trackedSpace is a space whose policy is LRU or LFU.
type trackedSpace struct {
	*eviction.Table

	since       time.Time // the zero of the table's times
	byFrequency bool
}

// spaces returns the spaces with a policy in the current control state.
func (e *Evictor) spaces() *evictingSpaces {
	for {
		old, state := e.cached.Load(), e.n.Cluster.State()
		if old != nil && old.state == state {
			return old
		}
		if s := e.spacesOf(state, old); e.cached.CompareAndSwap(old, s) {
			e.measureRoom(s) // so that a new limit is lowered from the first write on
			return s
		}
	}
}

// spacesOf keeps the tables of old, which may be nil.
func (e *Evictor) spacesOf(state *control.State, old *evictingSpaces) *evictingSpaces {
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

func (e *Evictor) track(def *space.Definition, old *evictingSpaces) (t trackedSpace) {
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

// Counted returns the bytes that count against the limit of a space with an eviction policy, and 0 for any other.
func (e *Evictor) Counted(id space.ID) int64 {
	if pool := e.spaces().poolOf[id]; pool != nil {
		return e.count(pool).estimate
	}
	return 0
}

// Limit returns the bytes at which the eviction policy of a space acts, and 0 if it has none. That is less than the
// space's own limit if a member has no room for it.
func (e *Evictor) Limit(id space.ID) int64 {
	if pool := e.spaces().poolOf[id]; pool != nil {
		return e.limitOf(pool)
	}
	return 0
}

func (e *Evictor) measure(pool *memoryPool) poolUse {
	use := e.count(pool)
	use.limit = e.limitOf(pool)
	return use
}

// count is measure without the limit.
func (e *Evictor) count(pool *memoryPool) (use poolUse) {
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
func (e *Evictor) charge(id space.ID) (bytes int64, entries, partitions int) {
	for h := range e.n.cfg.Groups {
		for _, p := range h.FSM.All() {
			b, n := p.Charge(id)
			bytes, entries, partitions = bytes+b, entries+n, partitions+1
		}
	}
	return bytes, entries, partitions
}

func (p *memoryPool) percent(n int64) int64 { return p.limit / 100 * n }

func (u poolUse) percent(n int64) int64 { return u.limit / 100 * n }

// holdAt returns the use above which writes wait. With nothing to evict, only the pool's own limit holds them.
func (p *memoryPool) holdAt(use poolUse) int64 {
	if p.exhausted.Load() {
		return p.percent(evictHold)
	}
	return use.percent(evictHold)
}

// fullAt is full for a limit that may have been lowered.
func (p *memoryPool) fullAt(use poolUse) string {
	if use.limit < p.limit {
		return fmt.Sprintf("the cache has reached the %d bytes that --max-memory leaves for it", use.limit)
	}
	return p.full()
}

// full says that the pool is at its limit.
func (p *memoryPool) full() string {
	if p.spaces[0].SharedLimit {
		return fmt.Sprintf("the data of the Redis databases has reached maxmemory, %d bytes", p.limit)
	}
	return fmt.Sprintf("space %q has reached its memory limit of %d bytes", p.spaces[0].Name, p.limit)
}

// LimitsWithoutEviction measures the first overview.MaxSpaces memory limits at which writes are refused.
func (e *Evictor) LimitsWithoutEviction() (uses []overview.LimitUse) {
	for _, pool := range e.spaces().pools {
		if first := pool.spaces[0]; !pool.policy.Deletes() && len(uses) < overview.MaxSpaces {
			uses = append(uses, overview.LimitUse{Space: first.Name, Shared: first.SharedLimit, Used: e.count(pool).estimate, Limit: pool.limit})
		}
	}
	return uses
}
