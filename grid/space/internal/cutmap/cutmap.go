package cutmap

import (
	"iter"
	"maps"
	"math/bits"
	"slices"
)

const (
	// cutShards is the number of parts of a large Map. A cut copies one pointer
	// for each, and the first write to a part after a cut copies the part: of a
	// full table of claims, the largest there is, a thousand of them, in some 30 µs.
	cutShards = 256
	// cutWhole is up to how many elements a map stays in one part: most are empty.
	cutWhole = 1024
)

// Map is a map that can be cut: what it held at that moment can be read beside
// its writer. It is the writer's alone otherwise.
//
// What a value points to is never changed once it is in the map, or nobody reads it
// from a cut; who would change it puts another value in its place.
type Map[K comparable, V any] struct {
	spread func(K) uint64
	shards []shard[K, V] // one, or cutShards
	length int
	cuts   uint64
}

type shard[K comparable, V any] struct {
	m   map[K]V
	cut uint64 // cuts that had been made when m was
}

// Frozen is what a Map held when it was cut. Any goroutine may read it.
type Frozen[K comparable, V any] struct {
	parts  []map[K]V
	length int
}

// New returns an empty map. spread need not be good, only different for
// keys that come one after the other.
func New[K comparable, V any](spread func(K) uint64) Map[K, V] {
	return Map[K, V]{spread: spread, shards: make([]shard[K, V], 1)}
}

func shardOf[K comparable, V any](t *Map[K, V], k K) *shard[K, V] {
	if len(t.shards) == 1 {
		return &t.shards[0]
	}
	// The product brings every bit of the key to the upper end.
	const odd = 0x9e3779b97f4a7c15
	return &t.shards[t.spread(k)*odd>>(64-bits.Len(cutShards-1))]
}

// Get returns the value under a key, and whether there is one.
func Get[K comparable, V any](t *Map[K, V], k K) (V, bool) {
	v, ok := shardOf(t, k).m[k]
	return v, ok
}

// Len returns the number of elements.
func Len[K comparable, V any](t *Map[K, V]) int { return t.length }

// Set adds a value or replaces it.
func Set[K comparable, V any](t *Map[K, V], k K, v V) {
	if t.length == cutWhole && len(t.shards) == 1 {
		split(t)
	}
	s := own(t, k)
	before := len(s.m)
	s.m[k] = v
	t.length += len(s.m) - before
}

// Delete removes a key if it is there.
func Delete[K comparable, V any](t *Map[K, V], k K) {
	if _, ok := shardOf(t, k).m[k]; !ok {
		return
	}
	delete(own(t, k).m, k)
	if t.length--; t.length == 0 && len(t.shards) > 1 {
		t.shards = make([]shard[K, V], 1)
	}
}

// own returns the part of a key for the writer to change: the part, or a copy if a
// cut has it.
func own[K comparable, V any](t *Map[K, V], k K) *shard[K, V] {
	s := shardOf(t, k)
	switch {
	case s.m == nil:
		s.m = map[K]V{}
	case s.cut != t.cuts:
		s.m = maps.Clone(s.m)
	}
	s.cut = t.cuts
	return s
}

func split[K comparable, V any](t *Map[K, V]) {
	whole := t.shards[0].m
	t.shards = make([]shard[K, V], cutShards)
	for k, v := range whole {
		own(t, k).m[k] = v
	}
}

// All yields the elements in no order. The loop may change the map if it does not
// mind whether it meets what it adds or changes.
func All[K comparable, V any](t *Map[K, V]) iter.Seq2[K, V] {
	return func(yield func(K, V) bool) {
		for _, s := range t.shards {
			for k, v := range s.m {
				if !yield(k, v) {
					return
				}
			}
		}
	}
}

// Freeze cuts the map.
func Freeze[K comparable, V any](t *Map[K, V]) Frozen[K, V] {
	f := Frozen[K, V]{length: t.length}
	if t.length == 0 {
		return f
	}
	t.cuts++
	f.parts = make([]map[K]V, len(t.shards))
	for i := range t.shards {
		f.parts[i] = t.shards[i].m
	}
	return f
}

// Cuts returns how often the map has been cut while it had elements. A value that was set at the current number is in no cut.
func Cuts[K comparable, V any](t *Map[K, V]) uint64 { return t.cuts }

// FrozenAll yields the elements of a cut in no order.
func FrozenAll[K comparable, V any](f *Frozen[K, V]) iter.Seq2[K, V] {
	return func(yield func(K, V) bool) {
		for _, m := range f.parts {
			for k, v := range m {
				if !yield(k, v) {
					return
				}
			}
		}
	}
}

// FrozenLen returns the number of elements at the cut.
func FrozenLen[K comparable, V any](f *Frozen[K, V]) int { return f.length }

// Sorted yields the elements in the order of their keys.
func Sorted[K comparable, V any](f *Frozen[K, V], compare func(a, b K) int) iter.Seq2[K, V] {
	type element struct {
		k K
		v V
	}
	return func(yield func(K, V) bool) {
		all := make([]element, 0, f.length)
		for _, m := range f.parts {
			for k, v := range m {
				all = append(all, element{k, v})
			}
		}
		slices.SortFunc(all, func(a, b element) int { return compare(a.k, b.k) })
		for _, e := range all {
			if !yield(e.k, e.v) {
				return
			}
		}
	}
}

// SpreadNumber is the spread of keys that are numbers.
func SpreadNumber[K ~uint64](k K) uint64 { return uint64(k) }
