package meter

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
)

const (
	// MaxHotKeys limits the hot keys that are reported for a space.
	MaxHotKeys = 20
	// keyWindow is the length of a window of key counts. A report covers the current and the previous one.
	keyWindow = 10 * time.Second
	// maxKeys limits the keys of a window. A new key then evicts the coldest of evictAmong random ones.
	maxKeys    = 1024
	evictAmong = 4
	// maxSpaces limits the spaces that are counted between two calls of Spaces, because a client can name any.
	maxSpaces = 1 << 16
)

// Operations counts the operations on a space.
type Operations struct {
	Reads  uint64 `json:"reads"`
	Writes uint64 `json:"writes"`
}

// HotKey is a key and its estimated operations per second.
type HotKey struct {
	Key  []byte  `json:"key"`
	Rate float64 `json:"rate"`
}

// Usage samples the operations that a member serves, by space and by key. The zero value is ready, and all
// methods may be called concurrently.
type Usage struct {
	// sampler picks reads and commands. keySampler picks single operations of commands, because counting a key costs
	// far more than counting a space, and a command may have many.
	sampler, keySampler Sampler

	mu                sync.Mutex
	spaces            map[space.ID]Operations
	current, previous keyCounts
}

type spaceKey struct {
	space space.ID
	key   string
}

type keyCounts struct {
	since  time.Time
	counts map[spaceKey]*uint64
}

// Read counts a read. The key is nil for a search.
func (u *Usage) Read(id space.ID, key []byte) {
	if weight := uint64(u.sampler.Weight()); weight > 0 {
		u.add(id, Operations{Reads: weight}, key, weight)
	}
}

// Ops counts the operations of a command. Checks count as reads only for a handler, because the reads
// of a client's transaction have been counted already. Long polls for any entry are left out.
func (u *Usage) Ops(ops []space.Op, handler bool) {
	weight := uint64(u.sampler.Weight())
	for i := range ops {
		switch o := &ops[i]; {
		case o.Space == 0, o.Code == space.OpReadJobs, o.Wait > 0 && len(o.Key) == 0:
		case isCheck(o):
			if handler {
				u.addOp(o, Operations{Reads: weight})
			}
		case o.Code == space.OpRead, o.Code == space.OpReadMatch, o.Code == space.OpStructure && weight > 0 && structure.IsRead(o.Value):
			u.addOp(o, Operations{Reads: weight})
		default:
			u.addOp(o, Operations{Writes: weight})
		}
	}
}

// Checks counts the reads of a handler whose command another member counts.
func (u *Usage) Checks(ops []space.Op) {
	weight := uint64(u.sampler.Weight())
	for i := range ops {
		if o := &ops[i]; isCheck(o) {
			u.addOp(o, Operations{Reads: weight})
		}
	}
}

func isCheck(o *space.Op) bool {
	return o.Code == space.OpCheck || o.Code == space.OpCheckValue || o.Code == space.OpCheckMatch
}

// addOp counts an operation for its space, unless n is zero, and samples its key.
func (u *Usage) addOp(o *space.Op, n Operations) {
	if keyWeight := uint64(u.keySampler.Weight()); keyWeight > 0 || n != (Operations{}) {
		u.add(o.Space, n, o.Key, keyWeight)
	}
}

func (u *Usage) add(id space.ID, n Operations, key []byte, keyWeight uint64) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.spaces == nil {
		u.spaces, u.current = map[space.ID]Operations{}, keyCounts{time.Now(), map[spaceKey]*uint64{}}
	}
	sum, known := u.spaces[id]
	if !known && len(u.spaces) >= maxSpaces {
		return
	}
	u.spaces[id] = Operations{sum.Reads + n.Reads, sum.Writes + n.Writes}
	if keyWeight == 0 || len(key) == 0 || len(key) > space.MaxKeyBytes {
		return
	}
	count := u.current.counts[spaceKey{id, string(key)}] // a lookup does not copy the key
	if count == nil {
		if len(u.current.counts) >= maxKeys {
			u.current.evict()
		}
		count = new(uint64)
		u.current.counts[spaceKey{id, string(key)}] = count
	}
	*count += keyWeight
}

// evict relies on the random order of map iteration.
func (k *keyCounts) evict() {
	var coldest spaceKey
	least, seen := uint64(0), 0
	for key, n := range k.counts {
		if seen == 0 || *n < least {
			coldest, least = key, *n
		}
		if seen++; seen == evictAmong {
			break
		}
	}
	delete(k.counts, coldest)
}

// Spaces returns the operations since the start, and forgets the spaces that no longer exist. Call it
// every few seconds: it also resets the samplers and advances the windows of keys.
func (u *Usage) Spaces(exists func(space.ID) bool) map[space.ID]Operations {
	u.sampler.Reset()
	u.keySampler.Reset()
	u.mu.Lock()
	defer u.mu.Unlock()
	if now := time.Now(); u.spaces != nil && now.Sub(u.current.since) >= keyWindow {
		u.previous, u.current = u.current, keyCounts{now, map[spaceKey]*uint64{}}
	}
	maps.DeleteFunc(u.spaces, func(id space.ID, _ Operations) bool { return !exists(id) })
	return maps.Clone(u.spaces)
}

// HotKeys returns the busiest keys of a space in the last 10 to 20 seconds.
func (u *Usage) HotKeys(id space.ID) []HotKey {
	u.mu.Lock()
	defer u.mu.Unlock()
	seconds := max(time.Since(cmp.Or(u.previous.since, u.current.since)), time.Second).Seconds()
	var keys []HotKey
	for _, window := range []*keyCounts{&u.previous, &u.current} {
		for k, n := range window.counts {
			if k.space == id {
				keys = append(keys, HotKey{[]byte(k.key), float64(*n) / seconds})
			}
		}
	}
	return Hottest(keys)
}

// Hottest adds up the rates of equal keys, and returns the MaxHotKeys highest, in descending order.
func Hottest(keys []HotKey) []HotKey {
	rates := map[string]float64{}
	for _, k := range keys {
		rates[string(k.Key)] += k.Rate
	}
	sums := []HotKey{}
	for _, key := range slices.Sorted(maps.Keys(rates)) {
		sums = append(sums, HotKey{[]byte(key), rates[key]})
	}
	slices.SortStableFunc(sums, func(a, b HotKey) int { return cmp.Compare(b.Rate, a.Rate) })
	return sums[:min(len(sums), MaxHotKeys)]
}
