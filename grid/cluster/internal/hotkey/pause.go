package hotkey

import (
	"context"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/keylock"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/internal/sys/wake"
)

// A call that uses another group cannot commit in a batch. If it ran beside the queue of its key, it would lose to the
// batches, and then take locks that make them run again. So the queue pauses between two batches while such a call runs
// and commits. A pause only saves runs: every commit still validates its reads.

const (
	// maxPauses limits the calls that wait for a pause of one queue. Further ones run beside it.
	maxPauses = 32
	// pauseTime is how long a queue waits for such a call, as it would for the call's locks.
	pauseTime = keylock.Lease
	// pauseBackoff is how long no queue pauses after a call has used up pauseTime (a circuit breaker). Another group may be
	// down, which must not stop the calls that stay in this one.
	pauseBackoff = 10 * pauseTime
)

// queuePause is one call's exclusive turn at a queue.
type queuePause struct{ begun, ended chan struct{} }

// Pause blocks until the queue of a call's routing key has no batch in flight, or ctx ends. It opens that queue if there is
// none. The next batch begins when resume is called, or after pauseTime. resume may be called more than once.
func (sc *Scheduler) Pause(ctx context.Context, l Leader, call *rpc.Invocation) (resume func()) {
	p := queuePause{begun: make(chan struct{}), ended: make(chan struct{})}
	if sc.requestPause(l, queueKey{call.Partition, call.Key}, p) {
		select {
		case <-p.begun:
		case <-ctx.Done():
		}
	}
	return sync.OnceFunc(func() { close(p.ended) })
}

// requestPause reports whether p will begin.
func (sc *Scheduler) requestPause(l Leader, k queueKey, p queuePause) bool {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	if !l.Serving() || time.Now().Before(sc.mu.pausesFrom) {
		return false
	}
	kq := sc.openLocked(l, k, sc.arrivals.Add(1))
	if len(kq.pauses) >= maxPauses {
		return false
	}
	kq.pauses = append(kq.pauses, p)
	wake.Signal(kq.wake)
	return true
}

// pausesOf returns the number of calls that wait for a pause of a queue.
func (sc *Scheduler) pausesOf(kq *keyQueue) int {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	return len(kq.pauses)
}

// servePauses gives the calls that wait now their pauses, one after another. Later ones wait for the next batch to end.
func (sc *Scheduler) servePauses(kq *keyQueue) {
	for range sc.pausesOf(kq) {
		p, some := sc.nextPause(kq)
		if !some {
			return
		}
		close(p.begun)
		limit := time.NewTimer(pauseTime)
		select {
		case <-p.ended:
		case <-limit.C:
			sc.suspendPauses(kq)
		case <-sc.ctx.Done():
		}
		limit.Stop()
	}
}

// suspendPauses lets the calls that wait for a pause of a queue run beside it, and so all others for pauseBackoff.
func (sc *Scheduler) suspendPauses(kq *keyQueue) {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	sc.mu.pausesFrom = time.Now().Add(pauseBackoff)
	kq.releasePauses()
}

// releasePauses ends the waits for pauses that have not begun. The scheduler's mutex must be held.
func (kq *keyQueue) releasePauses() {
	for _, p := range kq.pauses {
		close(p.begun)
	}
	kq.pauses = nil
}

// nextPause removes and returns the first pause of a queue. A queue that has closed has none.
func (sc *Scheduler) nextPause(kq *keyQueue) (p queuePause, some bool) {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	if len(kq.pauses) == 0 {
		return p, false
	}
	p, kq.pauses = kq.pauses[0], kq.pauses[1:]
	return p, true
}
