package hosting

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/internal/service/dispatch"
)

// DefaultRemember is how long the answer to a request with an id is kept.
const DefaultRemember = time.Hour

// Bounds are what a handler is held to.
type Bounds struct {
	Slots    *Slots        // nil: any number of runs
	Timeout  time.Duration // of one run; 0: none
	Remember time.Duration // how long the answer to a request with an id is kept
	// RefuseWrites refuses writes that are made with the handler's context: see Run.
	RefuseWrites bool
	// Across lets the handler use any partition also below space.LevelMethods, and makes all its queries whole.
	Across bool
	// Workers is nil unless workers may run the handler, which then has a Timeout.
	Workers *dispatch.Methods
	// Identity, if not nil, returns the part of a request that its repeats must share. It does not modify the request.
	Identity func(request []byte) []byte
}

// Bounded is a handler that has bounds.
type Bounded interface{ Bounds() Bounds }

// slotWait is how long a call waits for a slot before it is sent back, so that its caller
// knows that nothing has happened.
const slotWait = 500 * time.Millisecond

// Slots bounds the runs of a unit's handlers, and the calls that wait for one to end. Nil
// bounds nothing.
type Slots struct {
	taken      chan struct{}
	waiting    atomic.Int64
	abandoned  atomic.Int64 // runs that have timed out, and still hold a slot
	maxWaiting int64
}

// NewSlots returns slots that are all free.
func NewSlots(runs, waiting int) *Slots {
	return &Slots{taken: make(chan struct{}, runs), maxWaiting: int64(waiting)}
}

// Acquire takes a slot. It reports false if too many wait, or none becomes free soon.
func (s *Slots) Acquire(ctx context.Context) bool {
	if s == nil {
		return true
	}
	select {
	case s.taken <- struct{}{}:
		return true
	default:
	}
	defer s.waiting.Add(-1)
	if s.waiting.Add(1) > s.maxWaiting {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, slotWait)
	defer cancel()
	select {
	case s.taken <- struct{}{}:
		return true
	case <-ctx.Done():
		return false
	}
}

// Release gives a slot back.
func (s *Slots) Release() {
	if s != nil {
		<-s.taken
	}
}

// CountAbandoned adds to the number of slots that are held by runs which have timed out.
func (s *Slots) CountAbandoned(n int64) {
	if s != nil {
		s.abandoned.Add(n)
	}
}

// Stuck reports whether such runs hold all slots.
func (s *Slots) Stuck() bool { return s != nil && s.abandoned.Load() >= int64(cap(s.taken)) }
