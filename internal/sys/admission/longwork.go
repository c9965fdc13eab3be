package admission

import (
	"context"
	"runtime"
	"sync/atomic"
	"time"
)

const (
	// timeSlice is how long work keeps its slot while others wait.
	timeSlice = 2 * time.Millisecond
	// sliceLease is the lease of a slot for work on a processor.
	sliceLease = 50 * time.Millisecond
)

// LongWork is a FIFO semaphore for work that would keep short requests waiting if much of it ran at once. A slot is
// leased: it is freed after some time even if its holder goes on, so work that blocks cannot cause a deadlock. A nil
// LongWork limits nothing.
type LongWork struct {
	slots  chan struct{}
	lease  time.Duration
	waited atomic.Int64 // the latest wait for a slot, in nanoseconds
}

// LongWorkSlots returns how many processors long work may use: half of them.
func LongWorkSlots() int { return max(1, runtime.GOMAXPROCS(0)/2) }

// NewLongWork returns a semaphore with so many slots.
func NewLongWork(slots int, lease time.Duration) *LongWork {
	return &LongWork{slots: make(chan struct{}, slots), lease: lease}
}

// Slice is one goroutine's use of a LongWork. The zero value holds no slot.
type Slice struct {
	of    *LongWork
	lease *time.Timer
	began time.Time
}

// Begin blocks until s holds a slot, or returns the cause of ctx. Work calls it again between its steps: once its time
// slice is used up, it then goes to the back of the queue.
func (w *LongWork) Begin(ctx context.Context, s *Slice) error {
	if w == nil || s.of != nil && time.Since(s.began) < timeSlice {
		return nil
	}
	s.End()
	asked := time.Now()
	select {
	case w.slots <- struct{}{}:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	*s = Slice{of: w, lease: time.AfterFunc(w.lease, w.free), began: time.Now()}
	w.waited.Store(int64(s.began.Sub(asked)))
	return nil
}

// End frees the slot, if s holds one.
func (s *Slice) End() {
	if s.of != nil && s.lease.Stop() {
		s.of.free()
	}
	*s = Slice{}
}

func (w *LongWork) free() { <-w.slots }
