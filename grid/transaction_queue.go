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

// Transactions that read and write one entry undo each other's work: of those that have read it, one
// commits. So once that has happened, the transactions of a handle wait in line for the entry, inside
// the read that asks for it, and are served in rows as calls of handlers are on a leader: see txBatch.
// Nothing but speed and order rests on a line. Each commit checks what it has read, as ever.

const (
	// maxTxQueue bounds the transactions that wait for one entry, as for calls of handlers.
	maxTxQueue = 16384
	// txQueueLinger is how long a line of several stays when it is empty: those who have just been
	// answered tend to come back.
	txQueueLinger = 100 * time.Millisecond
	// txBatchWindow is how long a row takes further transactions after its first one, and txRunTimeout how long
	// it waits for them at most. Then the line goes on without the one that is running.
	txBatchWindow = 5 * time.Millisecond
	txRunTimeout  = 100 * time.Millisecond
)

// txKeyQueues are the lines of a handle. The zero value is ready.
type txKeyQueues struct {
	arrivals atomic.Uint64 // transactions so far
	count    atomic.Int32  // lines: where there are none, reads pass by without the lock
	wg       sync.WaitGroup

	mu struct {
		sync.Mutex
		by     map[txnKey]*txKeyQueue
		closed bool
	}
}

// txKeyQueue is the transactions that wait for an entry.
type txKeyQueue struct {
	key       txnKey
	partition space.PartitionID
	wake      chan struct{} // somebody has come; one slot
	cancel    context.CancelFunc
	waiting   []*txWaiter // by number; it belongs to the lock of the lines
}

// txWaiter is a transaction in line.
type txWaiter struct {
	number   uint64 // it goes before all who came after it
	deadline time.Time
	admitted chan *txBatch // one slot; nil: the line is over
}

func waiterOrder(t *txWaiter, number uint64) int { return cmp.Compare(t.number, number) }

// open makes sure that there is a line for an entry.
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

// enqueueAndWait waits in the line for an entry, and returns the row in which it is the caller's turn: nil if
// there is no such line, or none any more. ctx has a deadline.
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

// await is stand for one who has joined.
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

// enqueue puts a transaction where its number belongs. Without a line it returns no turn.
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

// remove takes a transaction out of its line; false if it has been called.
func (qs *txKeyQueues) remove(q *txKeyQueue, t *txWaiter) bool {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	at, found := slices.BinarySearchFunc(q.waiting, t.number, waiterOrder)
	if found {
		q.waiting = slices.Delete(q.waiting, at, at+1)
	}
	return found
}

// admitNext gives the first in line its turn in a row, and reports whether there was one that fits in.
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

// serve commits row after row, for as long as the line is of use.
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

// awaitFirst calls the first transaction of a row, and reports whether one has come.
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

// fill waits for the transaction that has been called into a row, and calls the next ones.
func (qs *txKeyQueues) fill(ctx context.Context, q *txKeyQueue, batch *txBatch) {
	timeout := time.NewTimer(txRunTimeout)
	defer timeout.Stop()
	var first time.Time // when it had run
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
			if runtime.Gosched(); !qs.admitNext(q, batch) { // some are about to come
				return
			}
		}
	}
}

// end lets those who wait in a line go on by themselves.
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

// close ends all lines, and waits for them.
func (qs *txKeyQueues) close() {
	qs.mu.Lock()
	qs.mu.closed = true
	for _, q := range qs.mu.by {
		q.cancel()
	}
	qs.mu.Unlock()
	qs.wg.Wait()
}
