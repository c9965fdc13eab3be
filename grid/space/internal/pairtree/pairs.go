package pairtree

// Pairs is an ordered set of pairs. The zero value is empty and ready for use. No method may run beside another, and
// none that changes the set may be called during a walk.
type Pairs struct{ set[Pair] }

// Len returns the number of keys.
func (s *Pairs) Len() int { return s.len }

// Bytes returns the memory that the set takes.
func (s *Pairs) Bytes() int { return size(&s.set) }

// Clear removes all keys and frees their memory.
func (s *Pairs) Clear() { *s = Pairs{} }

// First returns the lowest key at or above from, and false if there is none.
func (s *Pairs) First(from Pair) (Pair, bool) { return first(&s.set, from) }

// Count returns the number of keys from low to high, both included, but at most limit.
func (s *Pairs) Count(low, high Pair, limit int) int { return count(&s.set, low, high, limit) }

// AscendFrom calls fn with the keys at or above from, in order, until fn returns false.
//
// It is not inlined: escape analysis skips a generic function that a package reaches only by inlining, so fn would
// escape to the heap.
//
//go:noinline
func (s *Pairs) AscendFrom(from Pair, fn func(Pair) bool) { ascendFrom(&s.set, from, fn) }

// Insert adds a key and reports whether it was not there yet.
func (s *Pairs) Insert(k Pair) bool { return insert(&s.set, k) }

// Delete removes a key and reports whether it was there.
func (s *Pairs) Delete(k Pair) bool { return remove(&s.set, k) }
