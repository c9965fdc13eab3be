package router

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

const (
	// maxTxnCleanups limits the transactions that are queued for background cleanup. Any beyond the
	// limit are left to the partition leaders.
	maxTxnCleanups = 4096
	// TxnDutyTime is the timeout of one cleanup step. An unresponsive partition delays the cleanup of
	// other transactions by this long.
	TxnDutyTime = 500 * time.Millisecond
	// txnCleanupLifetime is how long a cleanup is retried. The leaders also clean up, but only after
	// the lease of the prepare, and the transaction's keys stay locked until then.
	txnCleanupLifetime = time.Minute
)

// Coordinator runs two-phase commit for the transactions of one router: begin, prepare, decide,
// finish. It numbers the transactions, and completes in the background those that their callers
// have stopped waiting for.
type Coordinator struct {
	r      *Router
	ctx    context.Context
	cancel context.CancelFunc
	number atomic.Uint64 // of the last transaction
	recent atomic.Int64  // a decaying maximum of the time from prepare to decision, in nanoseconds

	inProgress atomic.Int32 // transactions across groups
	unsettled  unsettledTxns

	mu struct {
		sync.Mutex
		cleanups []txnCleanup
		running  bool
		closed   bool
	}
	wg sync.WaitGroup
}

// txnCleanup is the background work that remains for one transaction.
type txnCleanup struct {
	ref   TxnRef
	left  LeftOver
	until time.Time
}

// LeftOver is the step that a transaction still needs after its caller has returned.
type LeftOver uint8

// The steps that may remain.
const (
	SettleLeft LeftOver = iota // tell the home partition that all participants have finished
	CommitLeft                 // commit in all participants, then settle
	AbortLeft                  // abort, which unlocks the prepared keys
	AskLeft                    // ask the home partition whether to commit or abort
)

// CoordinatorOf returns the coordinator of a router's transactions.
func CoordinatorOf(r *Router) *Coordinator { return r.txns }

func newCoordinator(r *Router) *Coordinator {
	t := &Coordinator{r: r}
	t.ctx, t.cancel = context.WithCancel(context.Background())
	return t
}

// Later queues a step for the coordinator's background goroutine, which runs only while the queue
// is not empty. It does not block.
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

// take drains the queue. If the queue was empty, the background goroutine must exit.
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
	t.unsettled.stop()
	t.wg.Wait()
}

// runCleanups runs the cleanups and returns those that need a retry. Each step is done for all
// transactions at once, so an unresponsive partition delays the others by at most TxnDutyTime per
// step.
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
		case errors.Is(err, ErrBegunAnew): // it is lost in that partition, or the leaders finish it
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

// askHomes asks the home partitions for the outcomes of transactions, as TxnStatus does.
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

// settle returns the call that tells the home partition that all participants have finished.
func (d *txnCleanup) settle() *Call {
	o := space.Op{Code: space.OpDecide, Flags: space.FlagSettled, Txn: d.ref.ID}
	if d.left == CommitLeft {
		o.Lease = OutcomeStays // the caller was told to ask for the outcome
	}
	return &Call{Partition: d.ref.Home, Ops: []space.Op{o}}
}

// doBriefly runs idempotent calls with a timeout of TxnDutyTime.
func (t *Coordinator) doBriefly(ctx context.Context, calls []*Call) {
	if len(calls) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, TxnDutyTime)
	defer cancel()
	t.r.Do(ctx, calls)
}
