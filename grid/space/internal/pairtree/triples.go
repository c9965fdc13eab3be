package pairtree

// Triples is an ordered set of triples, with the same rules as [Pairs].
type Triples struct{ set[Triple] }

// Len returns the number of keys.
func (s *Triples) Len() int { return s.len }

// Bytes returns the memory that the set takes.
func (s *Triples) Bytes() int { return size(&s.set) }

// Has reports whether a key is in the set.
func (s *Triples) Has(k Triple) bool { return has(&s.set, k) }

// First returns the lowest key at or above from, and false if there is none.
func (s *Triples) First(from Triple) (Triple, bool) { return first(&s.set, from) }

// Count returns the number of keys from low to high, both included, but at most limit.
func (s *Triples) Count(low, high Triple, limit int) int { return count(&s.set, low, high, limit) }

// AscendFrom calls fn with the keys at or above from, in order, until fn returns false.
// It is not inlined, for the reason given at [Pairs.AscendFrom].
//
//go:noinline
func (s *Triples) AscendFrom(from Triple, fn func(Triple) bool) { ascendFrom(&s.set, from, fn) }

// DescendFrom calls fn with the keys at or below from, highest first, until fn returns false.
// It is not inlined, for the reason given at [Pairs.AscendFrom].
//
//go:noinline
func (s *Triples) DescendFrom(from Triple, fn func(Triple) bool) { descendFrom(&s.set, from, fn) }

// Insert adds a key and reports whether it was not there yet.
func (s *Triples) Insert(k Triple) bool { return insert(&s.set, k) }

// Delete removes a key and reports whether it was there.
func (s *Triples) Delete(k Triple) bool { return remove(&s.set, k) }
