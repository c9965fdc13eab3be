package grid

import (
	"cmp"
	"context"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/backoff"
	"github.com/spacegrid/spacegrid/internal/wake"
)

// This file implements per-key queues for hot keys in Transact.
//
// Under optimistic concurrency control, only one of the transactions that read and write an entry
// at the same time can commit. So after the first conflict, the transactions of a handle queue for
// that entry, inside the read that asks for it. They are then committed in batches, as handler
// calls are on a leader: see txBatch.
//
// A queue affects only throughput and ordering, not correctness. Every commit still validates its
// reads.

const (
	// maxTxQueue limits the transactions that wait for one entry. Handler calls have the same limit.
	maxTxQueue = 16384
	// txQueueLinger is how long a contended queue is kept once it is empty, because callers that were
	// just served tend to come back.
	txQueueLinger = 100 * time.Millisecond
	// txBatchWindow is how long a batch admits more transactions after its first one has run.
	// txRunTimeout limits how long it waits for them to run; after that the queue continues without
	// the running one.
	txBatchWindow = 5 * time.Millisecond
	txRunTimeout  = 100 * time.Millisecond
)

// txKeyQueues holds the per-key queues of a handle. The zero value is ready to use.
type txKeyQueues struct {
	arrivals atomic.Uint64 // transactions so far; the source of their numbers
	count    atomic.Int32  // number of queues; at 0, reads skip the lock
	wg       sync.WaitGroup

	mu struct {
		sync.Mutex
		by     map[txnKey]*txKeyQueue
		closed bool
	}
}

// txKeyQueue is the queue of transactions that wait for one entry.
type txKeyQueue struct {
	key       txnKey
	partition space.PartitionID
	wake      chan struct{} // signals an arrival; capacity 1
	cancel    context.CancelFunc
	waiting   []*txWaiter // sorted by number; guarded by txKeyQueues.mu
}

// txWaiter is a queued transaction.
type txWaiter struct {
	number   uint64 // arrival order; lower numbers go first
	deadline time.Time
	admitted chan *txBatch // capacity 1; nil means that the queue has ended
}

func waiterOrder(t *txWaiter, number uint64) int { return cmp.Compare(t.number, number) }

// open creates the queue for an entry, unless it exists.
func (qs *txKeyQueues) open(r routes, key txnKey, p space.PartitionID) {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	if qs.mu.closed || qs.mu.by[key] != nil {
		return
	}
	if qs.mu.by == nil {
		qs.mu.by = map[txnKey]*txKeyQueue{}
	}
	ctx, cancel := context.WithCancel(context.Background())
	q := &txKeyQueue{key: key, partition: p, wake: make(chan struct{}, 1), cancel: cancel}
	qs.mu.by[key] = q
	qs.count.Add(1)
	qs.wg.Go(func() {
		defer qs.end(q)
		qs.serve(ctx, r, q)
	})
}

// enqueueAndWait waits in an entry's queue and returns the batch that admitted the caller. It
// returns nil if there is no such queue, or if the queue ends first. ctx must have a deadline.
func (qs *txKeyQueues) enqueueAndWait(ctx context.Context, key txnKey, number uint64) (*txBatch, error) {
	if qs.count.Load() == 0 {
		return nil, nil //nolint:nilnil // no line
	}
	q, t, err := qs.enqueue(ctx, key, number)
	if t == nil {
		return nil, err
	}
	return qs.await(ctx, q, t)
}

// await blocks until a queued transaction is admitted, the queue ends or ctx ends.
func (qs *txKeyQueues) await(ctx context.Context, q *txKeyQueue, t *txWaiter) (*txBatch, error) {
	select {
	case r := <-t.admitted:
		return r, nil
	case <-ctx.Done():
	}
	if !qs.remove(q, t) {
		(<-t.admitted).endTurn()
	}
	return nil, errQueueTimeout(ctx)
}

// enqueue inserts a transaction in number order. It returns no waiter if the entry has no queue.
func (qs *txKeyQueues) enqueue(ctx context.Context, key txnKey, number uint64) (*txKeyQueue, *txWaiter, error) {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	q := qs.mu.by[key]
	if q == nil {
		return nil, nil, nil
	}
	if len(q.waiting) >= maxTxQueue {
		return nil, nil, ErrLineFull
	}
	t := &txWaiter{number: number, admitted: make(chan *txBatch, 1)}
	t.deadline, _ = ctx.Deadline()
	at, _ := slices.BinarySearchFunc(q.waiting, number, waiterOrder)
	q.waiting = slices.Insert(q.waiting, at, t)
	wake.Signal(q.wake)
	return q, t, nil
}

// remove takes a transaction out of its queue. It returns false if the transaction was already
// dequeued.
func (qs *txKeyQueues) remove(q *txKeyQueue, t *txWaiter) bool {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	at, found := slices.BinarySearchFunc(q.waiting, t.number, waiterOrder)
	if found {
		q.waiting = slices.Delete(q.waiting, at, at+1)
	}
	return found
}

// admitNext admits the head of the queue to a batch. It returns false if the queue is empty or the
// head's deadline does not suit the batch.
func (qs *txKeyQueues) admitNext(q *txKeyQueue, r *txBatch) bool {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	if len(q.waiting) == 0 || !r.admit(q.waiting[0].deadline) {
		return false
	}
	q.waiting[0].admitted <- r
	q.waiting[0], q.waiting = nil, q.waiting[1:]
	return true
}

// serve fills and commits batches until the queue is idle or the throttle ends it.
func (qs *txKeyQueues) serve(ctx context.Context, r routes, q *txKeyQueue) {
	throttle := newTxThrottle(time.Now())
	for lingers := true; ; {
		batch := newTxBatch(q)
		if !qs.awaitFirst(ctx, q, batch, lingers) {
			return
		}
		began := time.Now()
		qs.fill(ctx, q, batch)
		end := batch.commit(ctx, r)
		pause, goesOn := throttle.after(end, began, time.Now())
		if !goesOn {
			return
		}
		if lingers = end.calls > 1 || end.conflicted; pause > 0 {
			backoff.Pause(ctx, pause)
		}
	}
}

// awaitFirst admits the first transaction of a batch, and reports whether one arrived.
func (qs *txKeyQueues) awaitFirst(ctx context.Context, q *txKeyQueue, batch *txBatch, lingers bool) bool {
	over := time.NewTimer(txQueueLinger)
	defer over.Stop()
	for ctx.Err() == nil {
		if called := qs.admitNext(q, batch); called || !lingers {
			return called
		}
		select {
		case <-q.wake:
		case <-over.C:
			lingers = false
		case <-ctx.Done():
		}
	}
	return false
}

// fill waits for the admitted transaction to run, then admits the next ones, one at a time.
func (qs *txKeyQueues) fill(ctx context.Context, q *txKeyQueue, batch *txBatch) {
	timeout := time.NewTimer(txRunTimeout)
	defer timeout.Stop()
	var first time.Time // when the first transaction finished its turn
	for {
		select {
		case <-batch.turnEnded:
		case <-timeout.C:
			return
		case <-ctx.Done():
			return
		}
		if first.IsZero() {
			first = time.Now()
		}
		if batch.full() || time.Since(first) >= txBatchWindow {
			return
		}
		if !qs.admitNext(q, batch) {
			if runtime.Gosched(); !qs.admitNext(q, batch) { // let runnable callers enqueue
				return
			}
		}
	}
}

// end removes a queue and lets its waiters proceed on their own.
func (qs *txKeyQueues) end(q *txKeyQueue) {
	q.cancel()
	qs.mu.Lock()
	defer qs.mu.Unlock()
	for _, t := range q.waiting {
		t.admitted <- nil
	}
	q.waiting = nil
	delete(qs.mu.by, q.key)
	qs.count.Add(-1)
}

// close ends all queues and waits for their goroutines.
func (qs *txKeyQueues) close() {
	qs.mu.Lock()
	qs.mu.closed = true
	for _, q := range qs.mu.by {
		q.cancel()
	}
	qs.mu.Unlock()
	qs.wg.Wait()
}
