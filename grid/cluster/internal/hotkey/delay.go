package hotkey

import (
	"time"

	"github.com/spacegrid/spacegrid/internal/sys/commitdelay"
)

// Under load, a batch of a queue waits for the callers that the last one has answered: see package commitdelay. The group's
// own delay cannot do that, because it sees only one batch of a queue at a time.

// queueDelay is the state of a queue's commit delay. It is guarded by the mutex of the Scheduler.
type queueDelay struct {
	policy commitdelay.Policy
	next   commitdelay.Delay
	joined int // calls so far, also those that have returned to the queue
}

// takenFrom returns how many calls have left a queue so far.
func (sc *Scheduler) takenFrom(kq *keyQueue) int {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	return kq.delay.joined - len(kq.calls)
}

// noteCommit sets the delay of the next batch. It runs before the calls of r are answered, so it counts no caller twice.
func (r *callBatch) noteCommit(took time.Duration) {
	r.sc.mu.Lock()
	defer r.sc.mu.Unlock()
	d, done := &r.queue.delay, len(r.mu.served)
	d.next = d.policy.After(done, max(d.joined-r.takenBefore-done, 0), took)
}

// delayCommit waits for a new call while the batch has fewer than its delay asks for. It reports whether one may have arrived.
func (r *callBatch) delayCommit() bool {
	if r.taken == 0 || !r.lacksCalls() || r.delay.Limit <= 0 {
		return false
	}
	began, over := time.Now(), time.NewTimer(r.delay.Limit)
	defer over.Stop()
	select {
	case <-r.queue.wake:
		r.delay.Limit -= time.Since(began)
		return true
	case <-over.C:
		return false
	}
}

// lacksCalls reports whether the batch should stay open for more calls.
func (r *callBatch) lacksCalls() bool { return r.takeDelay() && r.taken < r.delay.Target }

// takeDelay gives the batch the delay that the last commit has set. It returns false if others wait for the batch to end.
func (r *callBatch) takeDelay() bool {
	r.sc.mu.Lock()
	defer r.sc.mu.Unlock()
	kq := r.queue
	if kq.delay.next.Target > 0 {
		r.delay, kq.delay.next = kq.delay.next, commitdelay.Delay{}
	}
	return r.locked == nil && !kq.urgent && len(kq.pauses) == 0 && !kq.closed
}

// recordDelay tells the policy whether the batch has reached its target. A delay that it has not needed lapses.
func (r *callBatch) recordDelay() {
	r.takeDelay()
	r.sc.mu.Lock()
	defer r.sc.mu.Unlock()
	r.queue.delay.policy.Record(r.delay, r.taken >= r.delay.Target)
}
