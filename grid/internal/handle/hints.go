package handle

import (
	"math/rand/v2"
	"slices"
	"sync"

	"github.com/spacegrid/spacegrid/grid/space"
)

const (
	// maxHinted limits the number of filters with hints. At the limit, a new filter evicts an
	// arbitrary one.
	maxHinted = 1024
	// hintWidth is the number of partitions cached per filter: enough to spread many consumers of the
	// same filter.
	hintWidth = 8
	// hintTries limits the hinted partitions that are tried before a search, because each miss costs a
	// log record.
	hintTries = 2
	// While a filter has fewer than hintWidth hints, one in hintExploreEvery operations ignores them
	// and searches, to discover more partitions.
	hintExploreEvery = 8
)

// partitionHints caches the partitions in which each filter last had matches, to make the next take
// cheap. It is only an optimization: a missing or wrong hint falls back to a search.
type partitionHints struct {
	mu       sync.Mutex
	byFilter map[string][]space.PartitionID

	memoryOnlyWarned  sync.Map // of space.ID: see WarnMemoryOnly
	textSamples       sync.Map // of space.ID to textSample
	numericTextWarned sync.Map // of textField
}

// hintKey returns the cache key for an operation's space and filter.
func hintKey(o *space.Op) string {
	b := make([]byte, 0, 8+len(o.Template)+len(o.Predicate))
	for _, n := range []int{int(o.Space), len(o.Template)} {
		b = append(b, byte(n>>24), byte(n>>16), byte(n>>8), byte(n))
	}
	return string(append(append(b, o.Template...), o.Predicate...))
}

// pick returns a partition to try first, or false if the caller should search.
func (h *partitionHints) pick(key string) (space.PartitionID, bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	known := h.byFilter[key]
	if len(known) == 0 || len(known) < hintWidth && rand.IntN(hintExploreEvery) == 0 {
		return 0, false
	}
	return known[rand.IntN(len(known))], true
}

// hit remembers that a partition had an entry.
func (h *partitionHints) hit(key string, p space.PartitionID) {
	h.mu.Lock()
	defer h.mu.Unlock()
	known, ok := h.byFilter[key]
	if slices.Contains(known, p) || len(known) >= hintWidth {
		return
	}
	if h.byFilter == nil {
		h.byFilter = map[string][]space.PartitionID{}
	}
	if !ok && len(h.byFilter) >= maxHinted {
		for old := range h.byFilter {
			delete(h.byFilter, old)
			break
		}
	}
	h.byFilter[key] = append(known, p)
}

// miss forgets a partition that had none.
func (h *partitionHints) miss(key string, p space.PartitionID) {
	h.mu.Lock()
	defer h.mu.Unlock()
	known := h.byFilter[key]
	if i := slices.Index(known, p); i >= 0 {
		known = slices.Delete(known, i, i+1)
	}
	if len(known) == 0 {
		delete(h.byFilter, key)
		return
	}
	h.byFilter[key] = known
}
