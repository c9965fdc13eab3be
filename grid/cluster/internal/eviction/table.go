package eviction

import (
	"math/bits"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// ways is the number of slots in a bucket, which fills one cache line.
	ways = 8
	// A table has 2^minBucketBits to 2^maxBucketBits buckets: 128 KiB to 512 MiB. Beyond 32 million entries it forgets more
	// and more of the coldest.
	minBucketBits = 11
	maxBucketBits = 23
	// slotsPerEntry keeps the table half empty, so that 1 bucket in 50 overflows.
	slotsPerEntry = 2

	// A slot is a tag, a counter and a time, from the highest bits down. The tag has the bits of the hash that follow the
	// lowest minBucketBits, so it tells where a slot goes when the table grows. 0 is an empty slot.
	tagBits   = 24
	countBits = 8
	timeBits  = 32
	// tick is the resolution of that time, which wraps after 497 days.
	tick = 10 * time.Millisecond

	// The counter is logarithmic (a Morris counter). It starts at firstCount, so that a new key outlasts those that have
	// gone cold. It rises with the probability 1/(1+countFactor*n) at n above that, and falls by one in each decayEvery.
	firstCount  = 5
	maxCount    = 1<<countBits - 1
	countFactor = 10
	decayEvery  = uint32(time.Minute / tick)
)

// Use is what a Table knows of a key.
type Use struct {
	Idle      time.Duration // since the last use, or since the table was made
	Frequency uint8         // the logarithmic counter; 0 if the key is unknown
}

// Table is a set-associative cache of the uses of one space's keys. A full bucket forgets its coldest key, which then
// counts as never used. All methods may be called concurrently. They take no lock unless the table grows, and of two
// simultaneous uses of a bucket one may be lost. Times are measured from when the table was made.
type Table struct {
	entries func() int
	slots   atomic.Pointer[[]atomic.Uint64]
	added   atomic.Int64 // keys since the size was last checked
	growing sync.Mutex
}

// slot is the packed use of one key.
type slot uint64

// NewTable returns an empty table, which grows with the number that entries returns.
func NewTable(entries func() int) *Table {
	t := &Table{entries: entries}
	t.slots.Store(new(make([]atomic.Uint64, ways<<minBucketBits)))
	return t
}

// Hash returns the name of a key in a Table: FNV-1a, folded and multiplied so that all bits are mixed. Members exchange
// hashes, so it is part of their protocol.
func Hash(key []byte) uint64 {
	const offset, prime, odd, half = 14695981039346656037, 1099511628211, 0x9e3779b97f4a7c15, 32
	h := uint64(offset)
	for _, b := range key {
		h = (h ^ uint64(b)) * prime
	}
	h = (h ^ h>>half) * odd
	return h ^ h>>half
}

// Touch records a use. chance is a random number. byFrequency says what coldest means in a full bucket.
func (t *Table) Touch(hash uint64, now time.Duration, chance uint32, byFrequency bool) {
	slots, tag, at := *t.slots.Load(), tagOf(hash), uint32(now/tick)
	bucket := bucketOf(slots, hash)
	coldest, lowest := 0, ^uint64(0)
	for i := range bucket {
		s := slot(bucket[i].Load())
		if s != 0 && s.tag() == tag {
			if next := pack(tag, raise(s.count(at), chance), at); next != s {
				bucket[i].Store(uint64(next))
			}
			return
		}
		if warmth := s.warmth(at, byFrequency); warmth < lowest {
			coldest, lowest = i, warmth
		}
	}
	bucket[coldest].Store(uint64(pack(tag, firstCount, at)))
	if t.added.Add(1) > int64(len(slots)/ways) {
		t.grow()
	}
}

// raise returns a counter after one more use.
func raise(count uint8, chance uint32) uint8 {
	if count == maxCount || count > firstCount && chance%(1+countFactor*uint32(count-firstCount)) != 0 {
		return count
	}
	return count + 1
}

// grow moves the slots to a larger table if the entries need one.
func (t *Table) grow() {
	if !t.growing.TryLock() {
		return
	}
	defer t.growing.Unlock()
	t.added.Store(0)
	old := *t.slots.Load()
	size := ways << min(bits.Len(uint(t.entries()*slotsPerEntry/ways)), maxBucketBits)
	if size <= len(old) {
		return
	}
	slots := make([]atomic.Uint64, size)
	for i := range old {
		// A new bucket gets slots from one old bucket only, so each can keep its way.
		if s := slot(old[i].Load()); s != 0 {
			hash := s.tag()<<minBucketBits | uint64(i/ways)&(1<<minBucketBits-1)
			bucketOf(slots, hash)[i%ways].Store(uint64(s))
		}
	}
	t.slots.Store(&slots)
}

// Use returns what is known of a key, and does not count as a use.
func (t *Table) Use(hash uint64, now time.Duration) Use {
	bucket, at := bucketOf(*t.slots.Load(), hash), uint32(now/tick)
	for i := range bucket {
		if s := slot(bucket[i].Load()); s != 0 && s.tag() == tagOf(hash) {
			return Use{Idle: time.Duration(s.idle(at)) * tick, Frequency: s.count(at)}
		}
	}
	return Use{Idle: now}
}

func bucketOf(slots []atomic.Uint64, hash uint64) []atomic.Uint64 {
	first := hash * ways & uint64(len(slots)-1)
	return slots[first : first+ways]
}

func tagOf(hash uint64) uint64 { return hash >> minBucketBits & (1<<tagBits - 1) }

func pack(tag uint64, count uint8, at uint32) slot {
	return slot((tag<<countBits|uint64(count))<<timeBits | uint64(at))
}

func (s slot) tag() uint64 { return uint64(s) >> (countBits + timeBits) }

// idle returns the ticks since the last use. Another goroutine may have recorded one that is later than at.
func (s slot) idle(at uint32) uint32 {
	if uint32(s)-at < decayEvery {
		return 0
	}
	return at - uint32(s)
}

// count returns the counter, less its decay since the last use.
func (s slot) count(at uint32) uint8 {
	count, periods := uint32(uint8(s>>timeBits)), (uint32(s)%decayEvery+s.idle(at))/decayEvery
	return uint8(count - min(count, periods))
}

// warmth orders the slots of a bucket for replacement. An empty one is lowest.
func (s slot) warmth(at uint32, byFrequency bool) uint64 {
	if s == 0 {
		return 0
	}
	warmth := 1 + uint64(^s.idle(at))
	if byFrequency {
		warmth += uint64(s.count(at)) << timeBits
	}
	return warmth
}
