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
	// maxTxBatch and maxTxBatchBytes bound the transactions of a row, and their keys and values.
	maxTxBatch      = 1024
	maxTxBatchBytes = 1 << 20
	// deadlineSlack is the part of their time by which the deadlines of a row may differ. It ends
	// with the earliest, so that no command outlasts its caller's.
	deadlineSlack = 8
)

// txBatch is transactions of one partition that run one after the other, each on its caller's goroutine
// and over what those before it leave. Their commands are sent together, in that order. Each checks by
// its content what it has seen of the others, so it takes effect only over that, whatever becomes of them.
type txBatch struct {
	queue     *txKeyQueue
	turnEnded chan struct{} // the one whose turn it was is through; one slot
	done      chan struct{} // closed when the calls have their outcomes
	deadline  time.Time     // it belongs to who serves the line

	mu           sync.Mutex
	sealed       bool // nothing below changes any more
	closing      bool // nobody else is to be called
	wrote        bool // somebody wants the line's entry changed
	writeOverlay map[txnKey]overlayEntry
	calls        []*cluster.Call
	bytes        int
}

// overlayEntry is an entry as a row has read it, or leaves it.
type overlayEntry struct {
	space.Entry
	present     bool
	speculative bool // a command of the row makes it so, and it has no version yet
}

func newTxBatch(q *txKeyQueue) *txBatch {
	return &txBatch{queue: q, turnEnded: make(chan struct{}, 1), done: make(chan struct{}), writeOverlay: map[txnKey]overlayEntry{}}
}

// admit reports whether a transaction with a deadline may be in the row, and reckons with it if so.
func (r *txBatch) admit(end time.Time) bool {
	if !r.deadline.IsZero() && end.Sub(r.deadline).Abs() > time.Until(r.deadline)/deadlineSlack {
		return false
	}
	if r.deadline.IsZero() || end.Before(r.deadline) {
		r.deadline = end
	}
	return true
}

// endTurn ends a turn. Nil is no row.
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

// get returns what the row knows of an entry.
func (r *txBatch) get(k txnKey) (e overlayEntry, known bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	e, known = r.writeOverlay[k]
	return e, known && !r.sealed
}

// read notes an entry as it is stored.
func (r *txBatch) read(k txnKey, e *space.Entry, present bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.sealed {
		r.writeOverlay[k] = overlayEntry{Entry: *e, present: present}
	}
}

// stop ends the row if it has commands, and reports whether it did.
func (r *txBatch) stop() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.sealed || len(r.calls) == 0 {
		return false
	}
	r.closing = true
	return true
}

// closeAfter ends the row behind a transaction that commits by itself, and may change the line's entry.
func (r *txBatch) closeAfter(writer bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.sealed {
		r.closing, r.wrote = true, writer
	}
}

// add takes over the operations of a transaction: checks, writes and takes. It returns nil if the row
// has gone on without it.
func (r *txBatch) add(ops []space.Op) *cluster.Call {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.sealed {
		return nil
	}
	for i := range ops {
		o := &ops[i]
		o.Value = bytes.Clone(o.Value) // its caller may leave, and use it again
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

// txBatchResult is what has come of a row.
type txBatchResult struct {
	calls      int
	wrote      bool // somebody in it wanted to change the line's entry
	conflicted bool // somebody who is not in it was quicker
}

// commit sends the row and tells its callers.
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
