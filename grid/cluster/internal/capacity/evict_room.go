package capacity

import (
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/sys/budget"
)

// A cache is a pool whose policy deletes. Its limit may be more than a member can hold, and evicting only once memory is
// high comes too late, because snapshots and logs keep deleted entries for a while. So each member works out its room for
// caches from its memory limit and its other data, and tells the others while that is less than the caches' limits. All
// evict to the least room.
//
// That estimate leaves out fragmentation and the granularity of buffers, which depend on the values. So feedback corrects it:
// the room shrinks by a factor while memory is full, and grows back slowly while it is normal (AIMD).

const (
	// plannedPercent is the part of its memory limit that a member with full caches is to need. It is the mark of budget.High.
	plannedPercent = 70
	// emptyMemberBytes is what a member needs without entries and logs, with some requests in flight.
	emptyMemberBytes = 24 << 20
	// unwrittenBytes is for the deleted entries that stay in memory until the store or a running snapshot has written them.
	unwrittenBytes = 16 << 20
	// leastDataDivisor gives the room for data if many groups would leave less, since their logs are rarely all full.
	leastDataDivisor = 8
	// reservedCacheDivisor gives the part of a member's room for data that caches keep however large the other data is.
	reservedCacheDivisor = 16
	// roomSteps is the number of values that a room is rounded to, so that not every write changes it.
	roomSteps = 128
	// In each correctEvery, the room shrinks to shrinkPercent of what the caches hold, or grows by a growDivisor-th of the
	// memory limit. It stays above a leastRoomDivisor-th of that limit.
	correctEvery     = time.Second
	shrinkPercent    = 80
	growDivisor      = 1024
	leastRoomDivisor = 32
)

// cacheRooms holds the room for caches of each member that has less than their limits. Rooms are in the unit of
// poolUse.estimate.
type cacheRooms struct {
	least atomic.Int64 // 0 if there is none
	// corrected is what feedback has left of this member's room, or 0 for all. Only the pressure monitor sets it.
	corrected atomic.Int64

	mu       sync.Mutex // guards byMember
	byMember map[control.MemberID]cacheRoom
}

type cacheRoom struct {
	bytes int64
	until time.Time
}

// set records a member's room, or with 0 that it has enough. It forgets those that have expired.
func (r *cacheRooms) set(id control.MemberID, bytes int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.byMember == nil {
		r.byMember = map[control.MemberID]cacheRoom{}
	}
	now := time.Now()
	r.byMember[id] = cacheRoom{bytes, now.Add(pressureTime)}
	maps.DeleteFunc(r.byMember, func(_ control.MemberID, room cacheRoom) bool { return room.bytes <= 0 || now.After(room.until) })
	least := int64(0)
	for _, room := range r.byMember {
		if least == 0 || room.bytes < least {
			least = room.bytes
		}
	}
	r.least.Store(least)
}

// expire forgets the rooms of members that no longer repeat them.
func (r *cacheRooms) expire() {
	if r.least.Load() > 0 {
		var nobody control.MemberID
		r.set(nobody, 0)
	}
}

// measureRoom records and returns this member's room for the caches of s, or 0 if it can hold their limits.
func (e *Evictor) measureRoom(s *evictingSpaces) (room int64) {
	if limits := s.cacheLimits(); limits > 0 && e.n.cfg.MaxMemory > 0 {
		room = e.ownRoom(s)
		if corrected := e.rooms.corrected.Load(); corrected > 0 {
			room = min(room, corrected)
		}
		if float64(room) >= limits {
			room = 0
		}
	}
	e.rooms.set(e.n.ID, room)
	return room
}

// correctRoom is one step of the feedback, for the member's level of memory.
func (e *Evictor) correctRoom(s *evictingSpaces, level budget.Level) {
	room, memory := e.rooms.corrected.Load(), e.n.cfg.MaxMemory
	switch {
	case s.cacheLimits() == 0:
		room = 0
	case level >= budget.Full:
		held := int64(0)
		for _, pool := range s.pools {
			if pool.policy.Deletes() {
				held += e.count(pool).estimate
			}
		}
		room = max(held/100*shrinkPercent, memory/leastRoomDivisor)
	case level == budget.Normal && room > 0:
		if room += memory / growDivisor; room >= e.ownRoom(s) {
			room = 0
		}
	}
	e.rooms.corrected.Store(room)
}

// cacheLimits returns the sum of the caches' limits, which may exceed an integer.
func (s *evictingSpaces) cacheLimits() (sum float64) {
	for _, pool := range s.pools {
		if pool.policy.Deletes() {
			sum += float64(pool.limit)
		}
	}
	return sum
}

// ownRoom returns what caches may count before this member's memory is high, or 0 if it holds no partition.
func (e *Evictor) ownRoom(s *evictingSpaces) int64 {
	groups, partitions, durable := 0, 0, true
	for h := range e.n.cfg.Groups {
		groups, partitions, durable = groups+1, partitions+len(h.FSM.All()), durable && h.DurableLog
	}
	if partitions == 0 {
		return 0
	}
	data := dataRoom(&e.n.cfg.Sizes, e.n.cfg.MaxMemory, groups, durable)
	room, spread := data, true
	for i := range s.state.Spaces {
		def := &s.state.Spaces[i]
		bytes, _, _ := e.charge(def.ID)
		if pool := s.poolOf[def.ID]; pool == nil || !pool.policy.Deletes() {
			room -= bytes
		} else if def.Together && bytes > 0 {
			spread = false
		}
	}
	room = max(room, data/reservedCacheDivisor)
	room -= room % max(data/roomSteps, 1)
	if all := len(s.state.Table); spread && partitions < all {
		return room * int64(all) / int64(partitions)
	}
	return room
}

// onlyCaches reports whether all spaces that operations use are caches, with entries that they may evict.
func (e *Evictor) onlyCaches(ops []space.Op) bool {
	poolOf := e.spaces().poolOf
	for i := range ops {
		if pool := poolOf[ops[i].Space]; ops[i].Space != 0 && (pool == nil || !pool.policy.Deletes() || pool.exhausted.Load()) {
			return false
		}
	}
	return true
}

// limitOf returns the limit at which a pool's policy acts. If room is short, a cache gets what the others leave of it,
// and at least an equal share.
func (e *Evictor) limitOf(pool *memoryPool) int64 {
	room := e.rooms.least.Load()
	if room == 0 || !pool.policy.Deletes() {
		return pool.limit
	}
	left, caches := room, int64(1)
	for _, other := range e.spaces().pools {
		if other.policy.Deletes() && other.spaces[0].ID != pool.spaces[0].ID {
			left, caches = left-e.count(other).estimate, caches+1
		}
	}
	return min(pool.limit, max(left, room/caches))
}

// dataRoom returns the bytes of entries that a member with so many raft groups can keep replacing before its memory is
// high. Without a log on disk, it holds its logs in memory, and a snapshot that keeps as many entries again.
func dataRoom(s *budget.Sizes, memory int64, groups int, durable bool) int64 {
	room := memory/100*plannedPercent - emptyMemberBytes - s.Retention
	if durable {
		room -= max(s.OffHeap(), s.StoreCache+s.LogCache) + int64(groups)*s.RecentLog + unwrittenBytes
	} else {
		room = (room - int64(groups)*2*s.MemoryLog) / 2
	}
	return max(room, memory/leastDataDivisor)
}
