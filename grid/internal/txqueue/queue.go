package txqueue

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/router"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/sys/wake"
)

const (
	// maxTxQueue limits the transactions that wait in one queue. Handler calls have the same limit.
	maxTxQueue = 16384
	// maxQueueKeys limits the keys of a queue, which each of its batches locks. Further keys are validated
	// without a lock.
	maxQueueKeys = 256
	// txQueueLinger is how long a contended queue is kept once it is empty, because callers that were
	// just served tend to come back.
	txQueueLinger = 100 * time.Millisecond
	// idleBatches is the number of batches after which a key that none has written or contended for leaves
	// its queue.
	idleBatches = 16
)

// Router is what the queues need of the grid.
type Router interface {
	State() *control.State
	Clock(context.Context, space.PartitionID) (space.Time, error)
	Read(context.Context, rpc.Level, []*router.Lookup)
	Do(context.Context, []*router.Call)
	Transact(context.Context, []*router.TxnPart) error
}

// Queues holds the per-key queues of a handle. The zero value is ready to use.
type Queues struct {
	arrivals atomic.Uint64 // transactions so far; the source of their numbers
	count    atomic.Int32  // number of queues; at 0, reads skip the lock
	wg       sync.WaitGroup

	mu struct {
		sync.Mutex
		by     map[queueKey]*txKeyQueue
		all    map[*txKeyQueue]struct{}
		closed bool
	}
}

// queueKey identifies a queue. Each user of a secured grid has queues of their own, because a batch shares
// what it has read, and commits with one user's rights.
type queueKey struct {
	who *access.Who
	key Key
}

// txKeyQueue is the queue of transactions that wait for a set of entries.
type txKeyQueue struct {
	who    *access.Who
	wake   chan struct{} // signals an arrival; capacity 1
	cancel context.CancelFunc

	// Queues.mu guards the remaining fields.
	keys    map[Key]*hotKey
	waiting []*txWaiter // sorted by number
}

// hotKey is what a queue knows about one of its keys.
type hotKey struct {
	written bool   // a transaction of the queue writes it, so its lock is exclusive
	idle    int    // batches since it was last written or contended
	wanted  uint64 // the highest number of a transaction that has lost a conflict on it
}

// txWaiter is a queued transaction.
type txWaiter struct {
	number   uint64 // arrival order; lower numbers go first
	deadline time.Time
	patience time.Duration // how long its batch waits for it to run; 0 is RunTimeout
	likely   []Key         // the keys that it will probably read in its turn
	searches searchLocks   // what a batch that begins with it locks beside the keys of the queue
	admitted chan *txBatch // capacity 1; nil means that the queue has ended
	queue    *txKeyQueue   // guarded by Queues.mu
}

func waiterOrder(t *txWaiter, number uint64) int { return cmp.Compare(t.number, number) }

// enqueue puts a transaction into the queue of the first of keys that has one, and returns no waiter if
// none has. If contended is not empty, it uses the queue of those keys instead, which it opens if needed. A
// contended key maps to whether the transaction writes it. ctx must have a deadline.
func (qs *Queues) enqueue(ctx context.Context, to Router, state *State, keys ...Key) (*txWaiter, error) {
	if qs.count.Load() == 0 && len(state.contended) == 0 {
		return nil, nil //nolint:nilnil // no queue
	}
	qs.mu.Lock()
	defer qs.mu.Unlock()
	var q *txKeyQueue
	for k, written := range state.contended {
		if q = cmp.Or(q, qs.mu.by[queueKey{state.who, k}]); q == nil {
			q = qs.openLocked(to, state.who)
		}
		if hot := qs.addKeyLocked(q, k); hot != nil {
			hot.written, hot.wanted = hot.written || written, max(hot.wanted, state.number)
		}
	}
	for _, k := range state.related {
		if qs.mu.by[queueKey{state.who, k}] != nil {
			qs.addKeyLocked(q, k)
		}
	}
	for _, k := range keys {
		q = cmp.Or(q, qs.mu.by[queueKey{state.who, k}])
	}
	if q == nil {
		return nil, nil //nolint:nilnil // no queue
	}
	return state.waitIn(ctx, q)
}

// requeue puts a transaction whose turn has come back into its queue, unless that has ended.
func (qs *Queues) requeue(ctx context.Context, q *txKeyQueue, state *State) (*txWaiter, error) {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	if _, open := qs.mu.all[q]; !open {
		return nil, nil //nolint:nilnil // no queue
	}
	return state.waitIn(ctx, q)
}

// waitIn inserts a waiter for the transaction in number order. The caller holds Queues.mu.
func (s *State) waitIn(ctx context.Context, q *txKeyQueue) (*txWaiter, error) {
	if len(q.waiting) >= maxTxQueue {
		return nil, rpc.ErrLineFull
	}
	t := &txWaiter{number: s.number, patience: s.patience, likely: s.likely, searches: s.searches, admitted: make(chan *txBatch, 1), queue: q}
	t.deadline, _ = ctx.Deadline()
	at, _ := slices.BinarySearchFunc(q.waiting, t.number, waiterOrder)
	q.waiting = slices.Insert(q.waiting, at, t)
	wake.Signal(q.wake)
	return t, nil
}

// openLocked starts a queue without keys. It returns nil if the handle is closed.
func (qs *Queues) openLocked(to Router, who *access.Who) *txKeyQueue {
	if qs.mu.closed {
		return nil
	}
	if qs.mu.by == nil {
		qs.mu.by, qs.mu.all = map[queueKey]*txKeyQueue{}, map[*txKeyQueue]struct{}{}
	}
	ctx, cancel := context.WithCancel(access.With(context.Background(), who))
	q := &txKeyQueue{who: who, keys: map[Key]*hotKey{}, wake: make(chan struct{}, 1), cancel: cancel}
	qs.mu.all[q] = struct{}{}
	qs.count.Add(1)
	qs.wg.Go(func() {
		defer qs.end(q)
		qs.serve(ctx, to, q)
	})
	return q
}

// addKeyLocked marks a key of a queue as used now, and returns it. If the key has another queue, that one
// is absorbed: its keys and waiters move over, and it ends. addKeyLocked returns nil if q is nil or has no
// room.
func (qs *Queues) addKeyLocked(q *txKeyQueue, k Key) *hotKey {
	if q == nil {
		return nil
	}
	switch other := qs.mu.by[queueKey{q.who, k}]; {
	case other == q:
	case other == nil && len(q.keys) < maxQueueKeys:
		q.keys[k], qs.mu.by[queueKey{q.who, k}] = &hotKey{}, q
	case other != nil && len(q.keys)+len(other.keys) <= maxQueueKeys:
		for key, hot := range other.keys {
			q.keys[key], qs.mu.by[queueKey{q.who, key}] = hot, q
		}
		for _, t := range other.waiting {
			t.queue = q
		}
		q.waiting = append(q.waiting, other.waiting...)
		slices.SortFunc(q.waiting, func(a, b *txWaiter) int { return waiterOrder(a, b.number) })
		other.waiting = nil
		clear(other.keys)
		wake.Signal(other.wake)
		wake.Signal(q.wake)
	default:
		return nil
	}
	q.keys[k].idle = 0
	return q.keys[k]
}

// await blocks until a queued transaction is admitted, the queue ends or ctx ends. It returns the batch
// that admitted it, or nil.
func (qs *Queues) await(ctx context.Context, t *txWaiter) (*txBatch, error) {
	select {
	case r := <-t.admitted:
		return r, nil
	case <-ctx.Done():
	}
	if !qs.remove(t) {
		(<-t.admitted).endTurn()
	}
	return nil, errQueueTimeout(ctx)
}

// remove takes a transaction out of its queue. It returns false if the transaction was already
// dequeued.
func (qs *Queues) remove(t *txWaiter) bool {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	at, found := slices.BinarySearchFunc(t.queue.waiting, t.number, waiterOrder)
	if found {
		t.queue.waiting = slices.Delete(t.queue.waiting, at, at+1)
	}
	return found
}

// admitNext admits the oldest waiter that suits a batch, and returns it, or nil if there is none. The first of
// a batch is always the head of the queue. Behind it, slow transactions and those with a different deadline
// are passed over.
func (qs *Queues) admitNext(q *txKeyQueue, r *txBatch, first bool) *txWaiter {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	for ; r.passed < len(q.waiting); r.passed++ {
		if t := q.waiting[r.passed]; (first || t.patience == 0) && r.admit(t.deadline) {
			t.admitted <- r
			copy(q.waiting[1:], q.waiting[:r.passed])
			q.waiting[0], q.waiting = nil, q.waiting[1:]
			return t
		}
	}
	return nil
}

// keysToLock returns the keys of a queue, each with whether it is written, and the number of waiters. A transaction
// that searches has a batch of its own, so the only predicate locks are those of the first waiter.
func (qs *Queues) keysToLock(q *txKeyQueue) (keys map[Key]bool, waiting int) {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	keys = make(map[Key]bool, len(q.keys))
	for k, hot := range q.keys {
		if !k.isSearch() {
			keys[k] = hot.written
		}
	}
	if len(q.waiting) > 0 {
		maps.Copy(keys, q.waiting[0].searches)
	}
	return keys, len(q.waiting)
}

// learn updates the keys of a queue from a batch that is done. A key joins if the commit met another
// writer there, if several members used it and one wrote it, or if it was written and has another queue.
// A key leaves when it has been idle for idleBatches and no waiter has asked for it.
func (qs *Queues) learn(q *txKeyQueue, r *txBatch) txBatchResult {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	result := txBatchResult{calls: len(r.members)}
	if len(q.keys) == 0 {
		return result // it was absorbed
	}
	for k, e := range r.writeOverlay {
		if e.Speculative && (e.users > 1 || qs.mu.by[queueKey{q.who, k}] != nil) {
			if hot := qs.addKeyLocked(q, k); hot != nil {
				hot.written, result.wrote = true, true
			}
		}
	}
	for i, m := range r.members {
		if m.met && (i == 0 || !r.merges) {
			result.conflicted = true
			if hot := qs.addKeyLocked(q, m.contended); hot != nil {
				hot.written = hot.written || r.writeOverlay[m.contended].Speculative
			}
		}
	}
	for k, hot := range q.keys {
		if hot.idle++; len(q.keys) > 1 && hot.idle > idleBatches && (len(q.waiting) == 0 || q.waiting[0].number > hot.wanted) {
			delete(q.keys, k)
			delete(qs.mu.by, queueKey{q.who, k})
		}
	}
	return result
}

// end removes a queue and lets its waiters proceed on their own.
func (qs *Queues) end(q *txKeyQueue) {
	q.cancel()
	qs.mu.Lock()
	defer qs.mu.Unlock()
	for _, t := range q.waiting {
		t.admitted <- nil
	}
	q.waiting = nil
	for k := range q.keys {
		delete(qs.mu.by, queueKey{q.who, k})
	}
	delete(qs.mu.all, q)
	qs.count.Add(-1)
}

// Close ends all queues and waits for their goroutines.
func (qs *Queues) Close() {
	qs.mu.Lock()
	qs.mu.closed = true
	for q := range qs.mu.all {
		q.cancel()
	}
	qs.mu.Unlock()
	qs.wg.Wait()
}

// HasKey reports whether transactions without a user have a queue for a key, in any space.
func (qs *Queues) HasKey(key string) bool {
	if qs.count.Load() == 0 {
		return false
	}
	qs.mu.Lock()
	defer qs.mu.Unlock()
	for k := range qs.mu.by {
		if k.who == nil && k.key.Key == key {
			return true
		}
	}
	return false
}
