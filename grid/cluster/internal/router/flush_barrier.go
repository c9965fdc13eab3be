package router

import (
	"context"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/internal/wake"
)

const (
	// minWaitersForBarrier is how many callers have to share a request for the next one to keep step with those
	// to other groups. Fewer gain nothing by waiting.
	minWaitersForBarrier = 4
	// maxBarrierWait bounds how long a request waits for those to other groups.
	maxBarrierWait = 20 * time.Millisecond
	// lateJoinDivisor is the part of a request's time by which it may be late for a wave.
	lateJoinDivisor = 4
)

// flushBarrier has the crowded requests of one client to different groups leave together.
//
// A caller who has its answer from one group mostly turns to another. If each group's request leaves
// as soon as it may, such a caller finds it gone: half of all callers stand in line while the
// others are under way. If a request waits until the others are back, all callers are in the next
// wave. That halves the rounds of agreement and the syncs, which cost as much for few commands as for many.
//
// A request waits no longer than its own last one took. Then the wave is broken, and
// whatever is still under way holds up nobody any more.
type flushBarrier struct {
	roundEnded wake.Bell

	mu struct {
		sync.Mutex
		number   uint64
		began    time.Time
		inFlight int
	}
}

// await returns when a request may leave whose forerunner took so long, or when ctx has ended.
func (v *flushBarrier) await(ctx context.Context, took time.Duration) {
	v.mu.Lock()
	if v.mu.inFlight == 0 || time.Since(v.mu.began) < min(took, maxBarrierWait)/lateJoinDivisor {
		v.mu.Unlock()
		return
	}
	number, over := v.mu.number, v.roundEnded.Heard()
	v.mu.Unlock()
	timeout := time.NewTimer(min(took, maxBarrierWait))
	defer timeout.Stop()
	select {
	case <-over:
	case <-ctx.Done():
	case <-timeout.C:
		v.mu.Lock()
		defer v.mu.Unlock()
		if v.mu.number == number {
			v.endLocked()
		}
	}
}

// enter notes that a request leaves, and returns the number of its wave.
func (v *flushBarrier) enter() uint64 {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.mu.inFlight++; v.mu.inFlight == 1 {
		v.mu.began = time.Now()
	}
	return v.mu.number
}

// exit notes that the callers of a request have been told its outcome.
func (v *flushBarrier) exit(number uint64) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.mu.number != number {
		return
	}
	if v.mu.inFlight--; v.mu.inFlight == 0 {
		v.endLocked()
	}
}

func (v *flushBarrier) endLocked() {
	v.mu.number, v.mu.inFlight = v.mu.number+1, 0
	v.roundEnded.Ring()
}
