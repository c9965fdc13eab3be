package meter

import (
	"math/rand/v2"
	"sync/atomic"
)

const (
	// samplesPerStep is the number of samples after which a Sampler halves its probability.
	samplesPerStep = 1024
	// maxShift limits that probability to one in 1,024.
	maxShift = 10
)

// Sampler picks events on a path that is too hot to count them all. After a Reset it picks every event,
// and then fewer and fewer, so a count is exact at low rates and an unbiased estimate at high ones. An
// event that is not picked writes no shared memory. The zero value is ready.
type Sampler struct {
	mask  atomic.Uint32 // an event is picked with probability 1/(mask+1)
	_     [64]byte      // keeps mask out of the cache line that picked events write
	taken atomic.Uint64
}

// Weight returns how many events this one stands for, or 0 if it is not picked.
func (s *Sampler) Weight() int {
	mask := s.mask.Load()
	if mask != 0 && rand.Uint32()&mask != 0 {
		return 0
	}
	if n := s.taken.Add(1); n%samplesPerStep == 0 {
		s.mask.Store(1<<min(n/samplesPerStep, maxShift) - 1)
	}
	return int(mask) + 1
}

// Reset makes the sampler pick every event again. Call it whenever the counts are read.
func (s *Sampler) Reset() {
	s.taken.Store(0)
	s.mask.Store(0)
}
