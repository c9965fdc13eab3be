package txqueue

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/internal/network/access"
)

// A queue has a size limit, and releases all its waiters when it ends.
func TestALineOfTransactionsIsBounded(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var ls Queues
	key := Key{1, "hot"}
	ln := &txKeyQueue{wake: make(chan struct{}, 1), cancel: func() {}}
	ls.mu.by = map[queueKey]*txKeyQueue{{key: key}: ln}
	ls.count.Add(1)
	enqueue := func(number uint64) (*txWaiter, error) {
		return ls.enqueue(ctx, nil, &State{txRetryState: txRetryState{number: number}}, key)
	}
	var last *txWaiter
	for i := range uint64(maxTxQueue) {
		if last, _ = enqueue(i + 1); last == nil {
			t.Fatalf("no room for number %d", i+1)
		}
	}
	if _, err := enqueue(maxTxQueue + 1); !errors.Is(err, rpc.ErrLineFull) {
		t.Errorf("one more: %v", err)
	}
	ls.end(ln)
	if row, err := ls.await(ctx, last); row != nil || err != nil {
		t.Errorf("after the end: %v, %v", row, err)
	}
}

// A batch ends at most maxOverrun after its earliest deadline, and does not admit a transaction for which that is much too
// soon.
func TestARowOfTransactionsHasOneDeadline(t *testing.T) {
	r, end := newTxBatch(nil, true), time.Now().Add(80*time.Hour)
	for _, x := range []struct {
		later time.Duration
		fits  bool
	}{{0, true}, {9 * time.Hour, true}, {11 * time.Hour, false}, {-11 * time.Hour, false}, {-time.Hour, true}} {
		if r.admit(end.Add(x.later)) != x.fits {
			t.Errorf("%v later fits: %t", x.later, !x.fits)
		}
	}
	if !r.deadline().Equal(end.Add(maxOverrun - time.Hour)) {
		t.Errorf("it ends %v after the first one", r.deadline().Sub(end))
	}

	// A transaction that is about to expire neither keeps others out nor cuts their commit short.
	r, end = newTxBatch(nil, true), time.Now()
	if !r.admit(end) || !r.admit(end.Add(maxOverrun/2)) || r.admit(end.Add(2*maxOverrun)) || !r.deadline().Equal(end.Add(maxOverrun/2)) {
		t.Errorf("a batch of urgent transactions ends %v after the first one", r.deadline().Sub(end))
	}
}

// A queue pauses after a time slice, yields for a while if others have used the pause, and ends
// when it serves only a few readers.
func TestThePaceOfALineOfTransactions(t *testing.T) {
	const ms = time.Millisecond
	won, lost := txBatchResult{calls: 9, wrote: true}, txBatchResult{calls: 9, wrote: true, conflicted: true}
	zero := time.Unix(1, 0)
	pace := newTxThrottle(zero)
	for _, x := range []struct {
		end       txBatchResult
		at, pause time.Duration // -1: it ends
	}{
		{won, 50 * ms, 0}, {lost, 60 * ms, ms}, {won, 150 * ms, 0}, {won, 170 * ms, minSlicePause},
		{lost, 190 * ms, minSlicePause}, {lost, 380 * ms, ms},
		{won, 500 * ms, minSlicePause}, {won, 520 * ms, 0}, {lost, 530 * ms, ms},
		{txBatchResult{calls: manyReaders}, 620 * ms, 0}, {txBatchResult{calls: 1}, 625 * ms, 0}, {txBatchResult{calls: 1}, 720 * ms, -1},
	} {
		now := zero.Add(x.at)
		if pause, goesOn := pace.after(x.end, now.Add(-2*ms), now); goesOn != (x.pause >= 0) || goesOn && pause != x.pause {
			t.Errorf("at %v: pause %v, goes on: %t", x.at, pause, goesOn)
		}
	}
}

// A user of a secured grid never sees what a batch has read with another user's rights.
func TestUsersDoNotShareAQueue(t *testing.T) {
	var qs Queues
	key := Key{1, "hot"}
	qs.mu.by = map[queueKey]*txKeyQueue{{key: key}: {}}
	qs.count.Add(1)
	ctx, cancel := context.WithTimeout(access.With(t.Context(), &access.Who{}), time.Minute)
	defer cancel()
	state := &State{txRetryState: txRetryState{queues: &qs, number: 1, who: access.From(ctx)}}
	if _, known, err := state.Read(ctx, key, NeedContent); known || err != nil || state.Waits() > 0 {
		t.Errorf("known: %t, waits: %d, error: %v; want a read that passes the queue", known, state.Waits(), err)
	}
}
