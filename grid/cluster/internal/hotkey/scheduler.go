package hotkey

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/wake"
)

// Calls of handlers that use one entry would undo each other's work: of those that have read
// it, the log lets one through and the others run again. So whoever has met another call at an
// entry waits in line behind it, on the leader, and the line is served in rows: see row_serve.go.

const (
	// queueLinger is how long a line of several stays when it is empty: those who have just
	// been answered tend to come back.
	queueLinger = 100 * time.Millisecond
	// maxYield is how long others leave an entry alone at most, for a line that they have been
	// quicker than. A row is applied in a fraction of it.
	maxYield = HandlerTime
)

// errEvicted tells a call that its line has gone on without it.
var errEvicted = errors.New("cluster: the line has gone on")

// Scheduler are the lines of the partitions that a replica leads.
type Scheduler struct {
	ctx context.Context //nolint:containedctx // ends when the replica closes
	cfg Config

	arrivals atomic.Uint64 // calls so far
	count    atomic.Int32  // lines: where there are none, calls pass by without the lock
	// urgent counts the lines for which others have to wait; calm is rung when one has been served.
	urgent     atomic.Int32
	urgentDone wake.Bell

	mu struct {
		sync.Mutex
		by map[space.PartitionID][]*keyQueue // the oldest first
	}
}

// NewScheduler returns a scheduler without queues. ctx must end when the replica closes.
func NewScheduler(ctx context.Context, cfg Config) *Scheduler { return &Scheduler{ctx: ctx, cfg: cfg} }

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

// newCall returns a call that has just come.
func (sc *Scheduler) newCall(ctx context.Context, call *rpc.Invocation) *queuedCall {
	return &queuedCall{ctx: ctx, call: call, number: sc.arrivals.Add(1), answer: make(chan rpc.Outcome, 1)}
}

// queueKeyFor returns the key behind which a call has to wait that uses some entries: nil if
// nobody else does.
func (sc *Scheduler) queueKeyFor(l Leader, p space.PartitionID, ops []space.Op) []byte {
	if sc.count.Load() == 0 {
		return nil
	}
	sc.mu.Lock()
	defer sc.mu.Unlock()
	for _, kq := range sc.mu.by[p] {
		for i := range ops {
			if kq.l == l && len(ops[i].Key) > 0 && kq.concerns(ops[i].Space, ops[i].Key) {
				return kq.keys[0]
			}
		}
	}
	return nil
}

// exists reports whether there is a line behind a key.
func (sc *Scheduler) exists(l Leader, p space.PartitionID, key []byte) bool {
	if sc.count.Load() == 0 {
		return false
	}
	sc.mu.Lock()
	defer sc.mu.Unlock()
	return sc.findLocked(l, p, func(kq *keyQueue) bool { return kq.hasKey(key) }) != nil
}

func (sc *Scheduler) findLocked(l Leader, p space.PartitionID, is func(*keyQueue) bool) *keyQueue {
	for _, kq := range sc.mu.by[p] {
		if kq.l == l && is(kq) {
			return kq
		}
	}
	return nil
}

// waitInQueue lets a call wait behind a key until it has its answer, its caller has gone, or this
// replica leads no more. It fails with errEvicted if the call has to see for itself.
func (sc *Scheduler) waitInQueue(l Leader, p space.PartitionID, key []byte, q *queuedCall) ([]byte, error) {
	if err := sc.join(l, p, key, q); err != nil {
		return nil, err
	}
	select {
	case out := <-q.answer:
		return out.Reply, out.Err
	case <-q.ctx.Done():
	}
	sc.leave(p, q)
	maybe := q.abandon()
	select {
	case out := <-q.answer:
		if !errors.Is(out.Err, errEvicted) {
			return out.Reply, out.Err
		}
	default:
	}
	if maybe {
		return nil, rpc.Indeterminate(context.Cause(q.ctx))
	}
	return nil, leftQueueError(q)
}

// leftQueueError is the error of a call whose caller has gone before it could take effect.
func leftQueueError(q *queuedCall) error {
	return fmt.Errorf("%w: the caller has left the line: %w", rpc.ErrUnavailable, context.Cause(q.ctx))
}

// join puts a call into the line behind a key. If there is none, there is one now.
func (sc *Scheduler) join(l Leader, p space.PartitionID, key []byte, q *queuedCall) error {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	if !l.Serving() {
		return &rpc.NotLeaderError{Group: sc.cfg.Group} // nobody would release it
	}
	kq := sc.findLocked(l, p, func(kq *keyQueue) bool { return kq.hasKey(key) })
	if kq == nil {
		kq = &keyQueue{partition: p, keys: [][]byte{slices.Clone(key)}, l: l, wake: make(chan struct{}, 1)}
		if sc.mu.by == nil {
			sc.mu.by = map[space.PartitionID][]*keyQueue{}
		}
		sc.mu.by[p] = append(sc.mu.by[p], kq)
		sc.count.Add(1)
		go sc.serveQueue(kq)
	}
	if len(kq.calls) >= rpc.MaxLine {
		return rpc.ErrLineFull
	}
	kq.join(q)
	wake.Signal(kq.wake)
	return nil
}

// leave takes a call out of the line that it stands in, if it does.
func (sc *Scheduler) leave(p space.PartitionID, q *queuedCall) {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	for _, kq := range sc.mu.by[p] {
		if kq.leave(q) {
			return
		}
	}
}

// next calls the first one in line; nil if nobody can be run now.
func (sc *Scheduler) next(kq *keyQueue, now time.Time) *queuedCall {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	return kq.next(now)
}

// requeue puts a call that had no effect into its line again, at its old place. met is the key of the
// entry that it has met somebody at: if that has another line, the two become one.
func (sc *Scheduler) requeue(kq *keyQueue, q *queuedCall, met []byte) {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	for kq.mergedInto != nil {
		kq = kq.mergedInto
	}
	if kq.closed {
		q.finish(rpc.Outcome{Err: errEvicted}) // it finds out who leads
		return
	}
	if len(met) > 0 && !kq.hasKey(met) {
		other := sc.findLocked(kq.l, kq.partition, func(x *keyQueue) bool { return x != kq && x.hasKey(met) })
		if other != nil {
			all := sc.mu.by[kq.partition]
			if slices.Index(all, other) < slices.Index(all, kq) {
				kq, other = other, kq
			}
			kq.absorb(other)
			sc.removeLocked(other)
		}
	}
	kq.join(q)
	wake.Signal(kq.wake)
}

func (sc *Scheduler) removeLocked(kq *keyQueue) {
	kq.closed = true
	sc.clearUrgentLocked(kq)
	all := sc.mu.by[kq.partition]
	if i := slices.Index(all, kq); i >= 0 {
		if all = slices.Delete(all, i, i+1); len(all) == 0 {
			delete(sc.mu.by, kq.partition)
		} else {
			sc.mu.by[kq.partition] = all
		}
		sc.count.Add(-1)
	}
	wake.Signal(kq.wake)
}

// prioritize makes others leave the entry of a line alone if they were quicker than its last row, and
// reports whether it did.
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

// served notes what came of a row: some calls were answered, or others were quicker than all.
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
		sc.urgentDone.Ring()
	}
}

// yield waits before a command that would once more undo the work of a line, until that is
// served, or for maxYield.
func (sc *Scheduler) Yield(ctx context.Context, p space.PartitionID, ops []space.Op) {
	if sc.urgent.Load() == 0 {
		return
	}
	timer := time.NewTimer(maxYield)
	defer timer.Stop()
	for {
		calm := sc.urgentDone.Heard()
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

// recordWrites notes what a row has written, before it is proposed.
func (sc *Scheduler) recordWrites(kq *keyQueue, x *writeOverlay, calls int) {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	for kq.mergedInto != nil {
		kq = kq.mergedInto
	}
	kq.last, kq.lingers = x, calls > 1
}

// await waits until a call can be run, and reports whether there is one: otherwise the line
// is over.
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
		case some && wait <= 0:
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
			// Let those come who are about to: the first one would else be served alone.
			runtime.Gosched()
		case <-timer.C:
		}
		timer.Stop()
	}
}

// release sends everybody who stands in line away: this replica leads no more.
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
