package router

import (
	"context"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/internal/sys/wake"
)

const (
	// minWaitersForBarrier is the number of callers in a request from which the next request waits at
	// the barrier. Smaller batches gain nothing by waiting.
	minWaitersForBarrier = 4
	// maxBarrierWait limits how long a request waits for requests to other groups.
	maxBarrierWait = 20 * time.Millisecond
	// A request may still join a round that began less than its own latency divided by
	// lateJoinDivisor ago.
	lateJoinDivisor = 4
)

// flushBarrier aligns one client's large batches for different groups, so that they are sent
// together in rounds.
//
// A caller that gets its reply from one group usually calls another group next. If each group's
// batch were sent as early as possible, such a caller would just miss it, and half of all callers
// would be queued while the other half is in flight. If a batch waits until the others have
// returned, all callers join the next round. That halves the number of raft rounds and fsyncs,
// which cost the same for few commands as for many.
//
// A batch waits no longer than its group's previous request took. Then it ends the round, and
// requests that are still in flight stop blocking others.
type flushBarrier struct {
	roundEnded wake.Notifier

	mu struct {
		sync.Mutex
		number   uint64
		began    time.Time
		inFlight int
	}
}

// await blocks until a request may be sent, or ctx ends. took is the latency of the previous
// request to the same group.
func (v *flushBarrier) await(ctx context.Context, took time.Duration) {
	v.mu.Lock()
	if v.mu.inFlight == 0 || time.Since(v.mu.began) < min(took, maxBarrierWait)/lateJoinDivisor {
		v.mu.Unlock()
		return
	}
	number, over := v.mu.number, v.roundEnded.Changed()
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

// enter records that a request is being sent, and returns the number of its round.
func (v *flushBarrier) enter() uint64 {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.mu.inFlight++; v.mu.inFlight == 1 {
		v.mu.began = time.Now()
	}
	return v.mu.number
}

// exit records that the callers of a request have received their results.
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
	v.roundEnded.Notify()
}
