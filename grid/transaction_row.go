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
	// maxTxRow and maxTxRowBytes bound the transactions of a row, and their keys and values.
	maxTxRow      = 1024
	maxTxRowBytes = 1 << 20
	// deadlineSlack is the part of their time by which the deadlines of a row may differ. It ends
	// with the earliest, so that no command outlasts its caller's.
	deadlineSlack = 8
)

// txRow is transactions of one partition that run one after the other, each on its caller's goroutine
// and over what those before it leave. Their commands are sent together, in that order. Each checks by
// its content what it has seen of the others, so it takes effect only over that, whatever becomes of them.
type txRow struct {
	line   *txLine
	passed chan struct{} // the one whose turn it was is through; one slot
	done   chan struct{} // closed when the calls have their outcomes
	end    time.Time     // it belongs to who serves the line

	mu      sync.Mutex
	sealed  bool // nothing below changes any more
	closing bool // nobody else is to be called
	wrote   bool // somebody wants the line's entry changed
	entries map[txnKey]rowEntry
	calls   []*cluster.Call
	bytes   int
}

// rowEntry is an entry as a row has read it, or leaves it.
type rowEntry struct {
	space.Entry
	present bool
	early   bool // a command of the row makes it so, and it has no version yet
}

func newTxRow(ln *txLine) *txRow {
	return &txRow{line: ln, passed: make(chan struct{}, 1), done: make(chan struct{}), entries: map[txnKey]rowEntry{}}
}

// admit reports whether a transaction with a deadline may be in the row, and reckons with it if so.
func (r *txRow) admit(end time.Time) bool {
	if !r.end.IsZero() && end.Sub(r.end).Abs() > time.Until(r.end)/deadlineSlack {
		return false
	}
	if r.end.IsZero() || end.Before(r.end) {
		r.end = end
	}
	return true
}

// pass ends a turn. Nil is no row.
func (r *txRow) pass() {
	if r != nil {
		r.passed <- struct{}{}
	}
}

func (r *txRow) full() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.closing || len(r.calls) >= maxTxRow || r.bytes >= maxTxRowBytes
}

// get returns what the row knows of an entry.
func (r *txRow) get(k txnKey) (e rowEntry, known bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	e, known = r.entries[k]
	return e, known && !r.sealed
}

// read notes an entry as it is stored.
func (r *txRow) read(k txnKey, e *space.Entry, present bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.sealed {
		r.entries[k] = rowEntry{Entry: *e, present: present}
	}
}

// stop ends the row if it has commands, and reports whether it did.
func (r *txRow) stop() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.sealed || len(r.calls) == 0 {
		return false
	}
	r.closing = true
	return true
}

// leaveTo ends the row behind a transaction that commits by itself, and may change the line's entry.
func (r *txRow) leaveTo(writer bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.sealed {
		r.closing, r.wrote = true, writer
	}
}

// add takes over the operations of a transaction: checks, writes and takes. It returns nil if the row
// has gone on without it.
func (r *txRow) add(ops []space.Op) *cluster.Call {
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
			r.entries[k] = rowEntry{Entry: space.Entry{Key: o.Key, Value: o.Value, Kind: o.Kind}, present: o.Code == space.OpWrite, early: true}
			r.wrote = r.wrote || k == r.line.key
		}
	}
	c := &cluster.Call{Partition: r.line.partition, Ops: ops, Once: true}
	r.calls = append(r.calls, c)
	return c
}

// rowEnd is what has come of a row.
type rowEnd struct {
	calls  int
	wrote  bool // somebody in it wanted to change the line's entry
	beaten bool // somebody who is not in it was quicker
}

// commit sends the row and tells its callers.
func (r *txRow) commit(ctx context.Context, to routes) rowEnd {
	r.mu.Lock()
	r.sealed = true
	r.mu.Unlock()
	defer close(r.done)
	if len(r.calls) > 0 {
		ctx, cancel := context.WithDeadline(ctx, r.end)
		defer cancel()
		to.Do(ctx, r.calls)
	}
	beaten := slices.ContainsFunc(r.calls, func(c *cluster.Call) bool { return c.Err == nil && errors.Is(c.Reply.Err(), ErrConflict) })
	return rowEnd{len(r.calls), r.wrote, beaten}
}
