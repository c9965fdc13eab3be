package grid

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
)

const (
	// maxTxBatch limits the transactions in a batch, and maxTxBatchBytes their keys and values.
	maxTxBatch      = 1024
	maxTxBatchBytes = 1 << 20
	// The deadlines in a batch may differ by 1/deadlineSlack of the remaining time. The batch uses the
	// earliest, so that no command outlives its caller's deadline.
	deadlineSlack = 8
)

// txBatch is a batch of single-partition transactions from one queue. They run one at a time, each
// on its caller's goroutine, and their commands are sent together in that order.
//
// writeOverlay holds the entries that the batch has read and its uncommitted writes. Each
// transaction reads through it, so it runs speculatively on the results of those before it. Its
// command validates such reads by content, so a wrong guess aborts at Apply and is retried.
type txBatch struct {
	queue     *txKeyQueue
	turnEnded chan struct{} // signals that the admitted transaction is done; capacity 1
	done      chan struct{} // closed when the calls have their outcomes
	deadline  time.Time     // owned by the goroutine that serves the queue

	mu           sync.Mutex
	sealed       bool // the fields below are frozen
	closing      bool // admit no more transactions
	wrote        bool // a transaction writes the queue's entry
	writeOverlay map[txnKey]overlayEntry
	calls        []*cluster.Call
	bytes        int
}

// overlayEntry is an entry as a batch has read or written it.
type overlayEntry struct {
	space.Entry
	present     bool
	speculative bool // an uncommitted write of the batch, without a version yet
}

func newTxBatch(q *txKeyQueue) *txBatch {
	return &txBatch{queue: q, turnEnded: make(chan struct{}, 1), done: make(chan struct{}), writeOverlay: map[txnKey]overlayEntry{}}
}

// admit reports whether a transaction with the given deadline may join the batch, and if so lowers
// the batch's deadline to it where needed.
func (r *txBatch) admit(end time.Time) bool {
	if !r.deadline.IsZero() && end.Sub(r.deadline).Abs() > time.Until(r.deadline)/deadlineSlack {
		return false
	}
	if r.deadline.IsZero() || end.Before(r.deadline) {
		r.deadline = end
	}
	return true
}

// endTurn lets the queue admit the next transaction. It does nothing on a nil batch.
func (r *txBatch) endTurn() {
	if r != nil {
		r.turnEnded <- struct{}{}
	}
}

func (r *txBatch) full() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.closing || len(r.calls) >= maxTxBatch || r.bytes >= maxTxBatchBytes
}

// get looks an entry up in the overlay.
func (r *txBatch) get(k txnKey) (e overlayEntry, known bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	e, known = r.writeOverlay[k]
	return e, known && !r.sealed
}

// read caches a stored entry in the overlay.
func (r *txBatch) read(k txnKey, e *space.Entry, present bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.sealed {
		r.writeOverlay[k] = overlayEntry{Entry: *e, present: present}
	}
}

// stop closes the batch to further transactions if it has commands, and reports whether it did.
func (r *txBatch) stop() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.sealed || len(r.calls) == 0 {
		return false
	}
	r.closing = true
	return true
}

// closeAfter closes the batch after a transaction that commits on its own. writer says whether that
// transaction writes the queue's entry.
func (r *txBatch) closeAfter(writer bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.sealed {
		r.closing, r.wrote = true, writer
	}
}

// add appends a transaction's checks, writes and takes as one command, and applies the writes to
// the overlay. It returns nil if the batch is already sealed.
func (r *txBatch) add(ops []space.Op) *cluster.Call {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.sealed {
		return nil
	}
	for i := range ops {
		o := &ops[i]
		o.Value = bytes.Clone(o.Value) // the caller may time out and reuse the slice
		r.bytes += len(o.Key) + len(o.Value)
		if o.Code == space.OpWrite || o.Code == space.OpTake {
			k := txnKey{o.Space, string(o.Key)}
			r.writeOverlay[k] = overlayEntry{Entry: space.Entry{Key: o.Key, Value: o.Value, Kind: o.Kind}, present: o.Code == space.OpWrite, speculative: true}
			r.wrote = r.wrote || k == r.queue.key
		}
	}
	c := &cluster.Call{Partition: r.queue.partition, Ops: ops, Once: true}
	r.calls = append(r.calls, c)
	return c
}

// txBatchResult summarizes a committed batch for the throttle.
type txBatchResult struct {
	calls      int
	wrote      bool // a transaction tried to write the queue's entry
	conflicted bool // it lost a conflict with a writer outside the batch
}

// commit seals and sends the batch, then wakes its callers.
func (r *txBatch) commit(ctx context.Context, to routes) txBatchResult {
	r.mu.Lock()
	r.sealed = true
	r.mu.Unlock()
	defer close(r.done)
	if len(r.calls) > 0 {
		ctx, cancel := context.WithDeadline(ctx, r.deadline)
		defer cancel()
		to.Do(ctx, r.calls)
	}
	conflicted := slices.ContainsFunc(r.calls, func(c *cluster.Call) bool { return c.Err == nil && errors.Is(c.Reply.Err(), ErrConflict) })
	return txBatchResult{len(r.calls), r.wrote, conflicted}
}
