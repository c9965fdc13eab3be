package hotkey

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/sys/wake"
)

const (
	// queueLinger is how long an empty queue stays open after a batch of several calls. Callers that
	// were just answered tend to call again.
	queueLinger = 100 * time.Millisecond
	// maxYield limits how long other writers wait for an urgent queue. A batch is normally applied in
	// a fraction of this time.
	maxYield = HandlerTime
	// maxQueueKeys limits the keys that a queue adds because its calls have lost conflicts at them.
	maxQueueKeys = 256
)

// errEvicted tells a call that its queue has continued without it, so it must run alone.
var errEvicted = errors.New("cluster: the call was evicted from its queue")

// Scheduler runs the handler calls of one replica and owns the queues of the partitions that the
// replica leads. It is safe for concurrent use.
type Scheduler struct {
	ctx context.Context //nolint:containedctx // ends when the replica closes
	cfg Config
	// session and a call's number name its commit in several partitions. Changes show that name, so it must not be
	// the caller's session, which is a secret.
	session space.SessionID

	lanes    *lanes
	arrivals atomic.Uint64 // calls so far
	count    atomic.Int32  // open queues; at 0, calls skip the mutex
	// urgent counts the queues that other writers must yield to. urgentDone is signaled when one of
	// them stops being urgent.
	urgent     atomic.Int32
	urgentDone wake.Notifier

	mu struct {
		sync.Mutex
		by map[space.PartitionID][]*keyQueue // by the partitions of their keys; oldest first
		// pausesFrom is the end of pauseBackoff.
		pausesFrom time.Time
	}
}

// NewScheduler returns a scheduler without queues. ctx must end when the replica closes.
func NewScheduler(ctx context.Context, cfg Config) *Scheduler {
	sc := &Scheduler{ctx: ctx, cfg: cfg, session: space.SessionID(rand.Uint64() | 1)}
	sc.lanes = newLanes(sc)
	return sc
}

// Urgent reports whether any queue has priority over other writers. A write that does not call
// [Scheduler.Yield] must not proceed then.
func (sc *Scheduler) Urgent() bool { return sc.urgent.Load() > 0 }

// QueueStats describes the calls that wait in one queue.
type QueueStats struct {
	Calls    int // all waiting calls
	Enqueued int // those that came through [Scheduler.Enqueue]
}

// Queues describes the queues of a partition, oldest first.
func (sc *Scheduler) Queues(p space.PartitionID) []QueueStats {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	stats := make([]QueueStats, len(sc.mu.by[p]))
	for i, kq := range sc.mu.by[p] {
		stats[i].Calls = len(kq.calls)
		for _, q := range kq.calls {
			if q.callback != nil {
				stats[i].Enqueued++
			}
		}
	}
	return stats
}

// queueKeyFor returns the key of the queue that a call with these operations must join, if a queue uses its entries.
func (sc *Scheduler) queueKeyFor(l Leader, ops []space.Op) queueKey {
	if sc.count.Load() == 0 {
		return queueKey{}
	}
	sc.mu.Lock()
	defer sc.mu.Unlock()
	for i := range ops {
		if o := &ops[i]; len(o.Key) > 0 {
			if kq := sc.findLocked(l, o.Home, func(kq *keyQueue) bool { return kq.concerns(o.Space, o.Key) }); kq != nil {
				return kq.first
			}
		}
	}
	return queueKey{}
}

// exists reports whether a key has a queue.
func (sc *Scheduler) exists(l Leader, k queueKey) bool {
	if sc.count.Load() == 0 {
		return false
	}
	sc.mu.Lock()
	defer sc.mu.Unlock()
	return sc.queueOfLocked(l, k) != nil
}

func (sc *Scheduler) queueOfLocked(l Leader, k queueKey) *keyQueue {
	return sc.findLocked(l, k.partition, func(kq *keyQueue) bool { return kq.hasKey(k.key) })
}

func (sc *Scheduler) findLocked(l Leader, p space.PartitionID, is func(*keyQueue) bool) *keyQueue {
	for _, kq := range sc.mu.by[p] {
		if kq.l == l && is(kq) {
			return kq
		}
	}
	return nil
}

// awaitAnswer blocks until a call in a lane or a queue is answered, its context ends or the replica closes.
func (sc *Scheduler) awaitAnswer(q *queuedCall) ([]byte, error) {
	var cause error
	select {
	case out := <-q.answer:
		return out.Reply, out.Err
	case <-q.ctx.Done():
		cause = context.Cause(q.ctx)
	case <-sc.ctx.Done(): // the call's handler may never return
		cause = context.Cause(sc.ctx)
	}
	sc.leave(q)
	maybe := q.abandon()
	select {
	case out := <-q.answer:
		if !mustRunAlone(out.Err) {
			return out.Reply, out.Err
		}
	default:
	}
	switch {
	case maybe:
		return nil, rpc.Indeterminate(cause)
	case q.ctx.Err() == nil:
		return nil, &rpc.NotLeaderError{Group: sc.cfg.Group}
	}
	return nil, leftQueueError(q)
}

// leftQueueError is the error of a call whose context ended before it could take effect.
func leftQueueError(q *queuedCall) error {
	return fmt.Errorf("%w: the caller gave up while it was queued: %w", rpc.ErrUnavailable, cmp.Or(context.Cause(q.ctx), context.DeadlineExceeded))
}

// joinOrFail is join, and answers the call with its error.
func (sc *Scheduler) joinOrFail(l Leader, k queueKey, q *queuedCall) {
	if err := sc.join(l, k, q); err != nil {
		q.finish(rpc.Outcome{Err: err})
	}
}

// join adds a call to the queue of a key. It creates the queue and its goroutine if needed.
func (sc *Scheduler) join(l Leader, k queueKey, q *queuedCall) error {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	if !l.Serving() {
		return &rpc.NotLeaderError{Group: sc.cfg.Group} // Release may have run already and would miss the call
	}
	kq := sc.openLocked(l, k, q.number)
	if len(kq.calls) >= rpc.MaxLine {
		return rpc.ErrLineFull
	}
	kq.join(q)
	wake.Signal(kq.wake)
	return nil
}

// openLocked returns the queue of a key. If there is none, it starts one for the call with the given number.
func (sc *Scheduler) openLocked(l Leader, k queueKey, number uint64) *keyQueue {
	kq := sc.queueOfLocked(l, k)
	if kq == nil {
		kq = &keyQueue{opened: number, l: l, wake: make(chan struct{}, 1)}
		sc.addKeyLocked(kq, k)
		kq.first = kq.keys[0]
		sc.count.Add(1)
		go sc.serveQueue(kq)
	}
	return kq
}

// addKeyLocked makes a queue that of one more key.
func (sc *Scheduler) addKeyLocked(kq *keyQueue, k queueKey) {
	kq.keys = append(kq.keys, queueKey{k.partition, slices.Clone(k.key)})
	if sc.mu.by == nil {
		sc.mu.by = map[space.PartitionID][]*keyQueue{}
	}
	if !slices.Contains(sc.mu.by[k.partition], kq) {
		sc.mu.by[k.partition] = append(sc.mu.by[k.partition], kq)
	}
}

// leave removes a call from its queue, if it is in one.
func (sc *Scheduler) leave(q *queuedCall) {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	if q.queue != nil {
		q.queue.current().leave(q)
	}
}

// next removes and returns the first call of a queue that is ready, or nil.
func (sc *Scheduler) next(kq *keyQueue, now time.Time) *queuedCall {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	return kq.next(now)
}

// requeue returns a call that had no effect to its original position in the queue. met is the key at
// which it lost a conflict, if it did.
func (sc *Scheduler) requeue(kq *keyQueue, q *queuedCall, met queueKey) {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	if kq = kq.current(); kq.closed {
		q.finish(rpc.Outcome{Err: errEvicted}) // running alone, the call finds out whether this replica still leads
		return
	}
	if len(met.key) > 0 && !kq.hasKey(met.key) {
		switch other := sc.queueOfLocked(kq.l, met); {
		case other != nil:
			kq = sc.mergeLocked(kq, other)
		case met.partition != q.call.Partition && len(kq.keys) < maxQueueKeys:
			// The queues of several routing keys may all write this entry. The next one that loses here finds this queue.
			sc.addKeyLocked(kq, met)
		}
	}
	kq.join(q)
	wake.Signal(kq.wake)
}

// mergeLocked merges the younger of two queues into the older one, and returns that.
func (sc *Scheduler) mergeLocked(kq, other *keyQueue) *keyQueue {
	if other.opened < kq.opened {
		kq, other = other, kq
	}
	kq.pauses, other.pauses = append(kq.pauses, other.pauses...), nil
	sc.removeLocked(other)
	for _, k := range other.keys {
		sc.addKeyLocked(kq, k)
	}
	kq.absorb(other)
	return kq
}

func (sc *Scheduler) removeLocked(kq *keyQueue) {
	if !kq.closed {
		sc.count.Add(-1)
	}
	kq.closed = true
	kq.releasePauses()
	sc.clearUrgentLocked(kq)
	for _, k := range kq.keys {
		if all := slices.DeleteFunc(sc.mu.by[k.partition], func(x *keyQueue) bool { return x == kq }); len(all) == 0 {
			delete(sc.mu.by, k.partition)
		} else {
			sc.mu.by[k.partition] = all
		}
	}
	wake.Signal(kq.wake)
}

// prioritize marks a queue as urgent if other writers aborted its whole last batch, and reports
// whether it did.
func (sc *Scheduler) prioritize(kq *keyQueue) bool {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	if !kq.lostConflict || kq.urgent || kq.closed {
		return false
	}
	kq.urgent = true
	sc.urgent.Add(1)
	return true
}

// served ends a queue's urgency after a batch. beaten means that every call of the batch had to be
// retried.
func (sc *Scheduler) served(kq *keyQueue, beaten bool) {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	sc.clearUrgentLocked(kq)
	kq.lostConflict = beaten
}

func (sc *Scheduler) clearUrgentLocked(kq *keyQueue) {
	if kq.urgent {
		kq.urgent = false
		sc.urgent.Add(-1)
		sc.urgentDone.Notify()
	}
}

// Yield blocks while ops would write the key of an urgent queue, so that plain writes cannot starve
// queued calls. It returns when that queue's batch is done, when ctx ends, or after maxYield.
func (sc *Scheduler) Yield(ctx context.Context, p space.PartitionID, ops []space.Op) {
	if sc.urgent.Load() == 0 {
		return
	}
	timer := time.NewTimer(maxYield)
	defer timer.Stop()
	for {
		calm := sc.urgentDone.Changed()
		sc.mu.Lock()
		waits := slices.ContainsFunc(sc.mu.by[p], func(kq *keyQueue) bool { return kq.urgent && kq.disturbs(ops) })
		sc.mu.Unlock()
		if !waits {
			return
		}
		select {
		case <-calm:
		case <-timer.C:
			return
		case <-ctx.Done():
			return
		}
	}
}

// recordWrites stores the writes of a batch in its queue, before the batch is proposed.
func (sc *Scheduler) recordWrites(kq *keyQueue, x *writeOverlay, calls int) {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	kq = kq.current()
	kq.last, kq.lingers = x, calls > 1
}

// await blocks until a call of the queue is ready, or one waits for a pause. It returns false if the queue has closed, and
// closes a queue that stays empty.
func (sc *Scheduler) await(kq *keyQueue) bool {
	idle := time.Now().Add(queueLinger)
	for {
		sc.mu.Lock()
		now := time.Now()
		wait, some := kq.soonest(now)
		switch {
		case kq.closed:
			sc.mu.Unlock()
			return false
		case some && wait <= 0, len(kq.pauses) > 0:
			sc.mu.Unlock()
			return true
		case !some && (!kq.lingers || !now.Before(idle)):
			sc.removeLocked(kq)
			sc.mu.Unlock()
			return false
		case !some:
			wait = idle.Sub(now)
		}
		sc.mu.Unlock()
		timer := time.NewTimer(wait)
		select {
		case <-kq.wake:
			// Let other runnable callers enqueue first. Otherwise the batch would have only one call.
			runtime.Gosched()
		case <-timer.C:
		}
		timer.Stop()
	}
}

// Release answers all queued calls with err and closes the queues. Call it when the replica stops
// leading.
func (sc *Scheduler) Release(err error) {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	for _, all := range sc.mu.by {
		for _, kq := range slices.Clone(all) {
			for _, q := range kq.calls {
				q.finish(rpc.Outcome{Err: err})
			}
			kq.calls = nil
			sc.removeLocked(kq)
		}
	}
}
