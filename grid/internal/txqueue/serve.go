package txqueue

import (
	"context"
	"math/rand/v2"
	"runtime"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/keylock"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

const (
	// A batch admits more transactions after its first one has run for as long as the last commit took, so that
	// the commit costs at most half of the time. minTxBatchWindow and maxTxBatchWindow bound that.
	minTxBatchWindow, maxTxBatchWindow = 5 * time.Millisecond, RunTimeout / 2
	// RunTimeout limits how long a batch waits for its transactions to run; after that the queue continues
	// without the running one.
	RunTimeout = 100 * time.Millisecond
	// maxTxPatience is how long a batch waits at most for a transaction that has exceeded RunTimeout
	// before. It leaves time to commit within the lease of the locks.
	maxTxPatience = keylock.Lease - RunTimeout
	// barrierTime is how long after a lost conflict the locks of a queue come with a barrier. Without one,
	// a batch loses to writes that were in flight when it got its locks. With one, it takes a log round more.
	barrierTime = 250 * time.Millisecond
)

// serve locks the keys of a queue, and fills and commits a batch, until the queue is idle or the throttle
// ends it.
func (qs *Queues) serve(ctx context.Context, to Router, q *txKeyQueue) {
	throttle := newTxThrottle(time.Now())
	var lost time.Time // when a batch last met another writer
	window := minTxBatchWindow
	for first, lingers := true, false; ; first = false {
		keys := qs.awaitWaiter(ctx, q, lingers)
		if keys == nil {
			return
		}
		batch := newTxBatch(q, to.State().Level >= space.LevelSnapshots)
		// The ID is random, because whoever knows it can decide the transaction.
		locks := batchLocks{to: to, owner: space.TxnID{Session: space.SessionID(rand.Uint64() | 1), Number: rand.Uint64() >> 32}}
		if batch.merges {
			locks.acquire(ctx, batch, keys, first || time.Since(lost) < barrierTime)
		}
		batch.prefetch(ctx, to, qs.likelyKeys(q))
		began := time.Now()
		qs.fill(ctx, q, batch, window)
		batch.seal()
		filled := time.Now()
		committed := batch.commit(keylock.WithOwner(ctx, locks.owner), to)
		window = min(max(time.Since(filled), minTxBatchWindow), maxTxBatchWindow)
		end := qs.learn(q, batch)
		end.wrote = end.wrote || locks.writesMatch
		close(batch.done)
		locks.release(ctx, committed)
		pause, goesOn := throttle.after(end, began, time.Now())
		if !goesOn {
			return
		}
		if end.conflicted {
			lost = time.Now()
		}
		// The leaders' locks make handles take turns. Without them, a queue has to pause for the others.
		if lingers = end.calls > 1 || end.conflicted; pause > 0 && (!batch.merges || end.conflicted && time.Since(began) < minConflictPause) {
			backoff.Pause(ctx, pause)
		}
	}
}

// awaitWaiter blocks until a transaction is queued, and returns the keys to lock for its batch. It returns
// nil if the queue is to end.
func (qs *Queues) awaitWaiter(ctx context.Context, q *txKeyQueue, lingers bool) map[Key]bool {
	over := time.NewTimer(txQueueLinger)
	defer over.Stop()
	for ctx.Err() == nil {
		keys, waiting := qs.keysToLock(q)
		if waiting > 0 {
			return keys
		}
		if !lingers || len(keys) == 0 {
			return nil
		}
		select {
		case <-q.wake:
		case <-over.C:
			lingers = false
		case <-ctx.Done():
		}
	}
	return nil
}

// fill admits transactions one at a time, and waits for each to run.
func (qs *Queues) fill(ctx context.Context, q *txKeyQueue, batch *txBatch, window time.Duration) {
	t := qs.admitNext(q, batch, true)
	if t == nil {
		return
	}
	timeout := time.NewTimer(max(RunTimeout, t.patience))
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
		if batch.full() || time.Since(first) >= window {
			return
		}
		if qs.admitNext(q, batch, false) == nil {
			if runtime.Gosched(); qs.admitNext(q, batch, false) == nil { // let runnable callers enqueue
				return
			}
		}
	}
}
