package router

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/backoff"
)

const (
	// maxTxnCleanups bounds the transactions for which something is left to do when
	// their callers have gone on. What does not fit is left to the leaders.
	maxTxnCleanups = 4096
	// TxnDutyTime bounds one attempt to do it. A partition that does not answer holds up
	// the others for as long.
	TxnDutyTime = 500 * time.Millisecond
	// txnCleanupLifetime is how long it is attempted. The leaders see to it as well, but only
	// when TxnTime is over, and the keys of the transaction are locked until then.
	txnCleanupLifetime = time.Minute
)

// Coordinator takes the transactions of one router through two-phase commit: begin, prepare,
// decide, finish. It keeps their numbers, and what is left to do for those that the caller
// does not wait for any more.
type Coordinator struct {
	r      *Router
	ctx    context.Context
	cancel context.CancelFunc

	mu struct {
		sync.Mutex
		number   uint64
		cleanups []txnCleanup
		running  bool
		closed   bool
	}
	wg sync.WaitGroup
}

// txnCleanup is what is left to do for one transaction.
type txnCleanup struct {
	ref   TxnRef
	left  LeftOver
	until time.Time
}

// LeftOver is the step that a transaction still needs when its caller has gone on.
type LeftOver uint8

// What may be left.
const (
	SettleLeft LeftOver = iota // to tell the home that all have finished
	CommitLeft                 // to finish everywhere before that
	AbortLeft                  // to unlock what was prepared
	AskLeft                    // to ask the home which of the two it is
)

// CoordinatorOf returns the coordinator of a router's transactions.
func CoordinatorOf(r *Router) *Coordinator { return r.txns }

func newCoordinator(r *Router) *Coordinator {
	t := &Coordinator{r: r}
	t.ctx, t.cancel = context.WithCancel(context.Background())
	return t
}

func (t *Coordinator) next() uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.number++
	return t.mu.number
}

// Later leaves something to do to the router's own goroutine, which runs while
// there is any.
func (t *Coordinator) Later(ref TxnRef, left LeftOver) {
	d := txnCleanup{ref, left, time.Now().Add(txnCleanupLifetime)}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.keepLocked(d)
	if !t.mu.running && len(t.mu.cleanups) > 0 {
		t.mu.running = true
		t.wg.Go(t.run)
	}
}

func (t *Coordinator) keepLocked(cleanups ...txnCleanup) {
	if !t.mu.closed {
		t.mu.cleanups = append(t.mu.cleanups, cleanups[:min(len(cleanups), maxTxnCleanups-len(t.mu.cleanups))]...)
	}
}

// take returns all that is left to do. When that is nothing, the goroutine ends.
func (t *Coordinator) take() []txnCleanup {
	t.mu.Lock()
	defer t.mu.Unlock()
	cleanups := t.mu.cleanups
	t.mu.cleanups, t.mu.running = nil, len(cleanups) > 0
	return cleanups
}

func (t *Coordinator) run() {
	wait := backoff.Min
	for cleanups := t.take(); len(cleanups) > 0; cleanups = t.take() {
		again := t.runCleanups(t.ctx, cleanups)
		if len(again) == 0 {
			wait = backoff.Min
			continue
		}
		t.mu.Lock()
		t.keepLocked(again...)
		t.mu.Unlock()
		backoff.Pause(t.ctx, wait)
		wait = backoff.Next(wait)
	}
}

func (t *Coordinator) close() {
	t.mu.Lock()
	t.mu.closed = true
	t.mu.cleanups = nil
	t.mu.Unlock()
	t.cancel()
	t.wg.Wait()
}

// runCleanups does what is left for transactions and returns those for which it has to be tried
// again. Each step is taken for all of them at once, so that one whose partition does not
// answer holds up the others for no longer than TxnDutyTime.
func (t *Coordinator) runCleanups(ctx context.Context, cleanups []txnCleanup) (again []txnCleanup) {
	t.askHomes(ctx, cleanups)
	finishes := make([][]*Call, len(cleanups))
	for i, d := range cleanups {
		if d.left == CommitLeft || d.left == AbortLeft {
			finishes[i] = finishing(d.ref, d.left == CommitLeft)
		}
	}
	t.doBriefly(ctx, slices.Concat(finishes...))
	var settles []*Call
	for i, d := range cleanups {
		err := unfinished(finishes[i])
		switch {
		case errors.Is(err, ErrBegunAnew): // it is lost there, or the leaders finish it
		case err != nil, d.left == AskLeft:
			if time.Now().Before(d.until) {
				again = append(again, d)
			}
		case d.left != AbortLeft:
			settles = append(settles, d.settle())
		}
	}
	t.doBriefly(ctx, settles)
	return again
}

// askHomes finds out what became of transactions, as TxnStatus does.
func (t *Coordinator) askHomes(ctx context.Context, cleanups []txnCleanup) {
	var asks []*Call
	var of []*txnCleanup
	for i := range cleanups {
		if d := &cleanups[i]; d.left == AskLeft {
			asks, of = append(asks, d.ref.ask()), append(of, d)
		}
	}
	t.doBriefly(ctx, asks)
	for i, c := range asks {
		switch {
		case Failure(c) != nil:
		case c.Reply.Results[0].Count == 1:
			of[i].left = CommitLeft
		default:
			of[i].left = AbortLeft
		}
	}
}

// settle returns the call by which the home hears that all have finished.
func (d *txnCleanup) settle() *Call {
	o := space.Op{Code: space.OpDecide, Flags: space.FlagSettled, Txn: d.ref.ID}
	if d.left == CommitLeft {
		o.Lease = OutcomeStays // its caller was told to ask for it
	}
	return &Call{Partition: d.ref.Home, Ops: []space.Op{o}}
}

// doBriefly makes one attempt of calls that may take effect any number of times.
func (t *Coordinator) doBriefly(ctx context.Context, calls []*Call) {
	if len(calls) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, TxnDutyTime)
	defer cancel()
	t.r.Do(ctx, calls)
}
