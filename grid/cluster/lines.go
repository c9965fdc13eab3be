package cluster

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/wake"
)

// Calls of handlers that use one entry would undo each other's work: of those that have read
// it, the log lets one through and the others run again. So whoever has met another call at an
// entry waits in line behind it, on the leader, and the line is served in rows: see row_serve.go.

const (
	// queueLinger is how long a line of several stays when it is empty: those who have just
	// been answered tend to come back.
	queueLinger = 100 * time.Millisecond
	// maxYield is how long others leave an entry alone at most, for a line that they have been
	// quicker than. A row is applied in a fraction of it.
	maxYield = handlerTime
)

// errEvicted tells a call that its line has gone on without it.
var errEvicted = errors.New("cluster: the line has gone on")

// keyQueues are the lines of the partitions that a replica leads.
type keyQueues struct {
	arrivals atomic.Uint64 // calls so far
	count    atomic.Int32  // lines: where there are none, calls pass by without the lock
	// urgent counts the lines for which others have to wait; calm is rung when one has been served.
	urgent     atomic.Int32
	urgentDone wake.Bell

	mu struct {
		sync.Mutex
		by map[space.PartitionID][]*keyQueue // the oldest first
	}
}

// newCall returns a call that has just come.
func (ls *keyQueues) newCall(ctx context.Context, call *Invocation) *queuedCall {
	return &queuedCall{ctx: ctx, call: call, number: ls.arrivals.Add(1), answer: make(chan Outcome, 1)}
}

// queueKeyFor returns the key behind which a call has to wait that uses some entries: nil if
// nobody else does.
func (ls *keyQueues) queueKeyFor(l *leadership, p space.PartitionID, ops []space.Op) []byte {
	if ls.count.Load() == 0 {
		return nil
	}
	ls.mu.Lock()
	defer ls.mu.Unlock()
	for _, ln := range ls.mu.by[p] {
		for i := range ops {
			if ln.l == l && len(ops[i].Key) > 0 && ln.concerns(ops[i].Space, ops[i].Key) {
				return ln.keys[0]
			}
		}
	}
	return nil
}

// exists reports whether there is a line behind a key.
func (ls *keyQueues) exists(l *leadership, p space.PartitionID, key []byte) bool {
	if ls.count.Load() == 0 {
		return false
	}
	ls.mu.Lock()
	defer ls.mu.Unlock()
	return ls.findLocked(l, p, func(ln *keyQueue) bool { return ln.hasKey(key) }) != nil
}

func (ls *keyQueues) findLocked(l *leadership, p space.PartitionID, is func(*keyQueue) bool) *keyQueue {
	for _, ln := range ls.mu.by[p] {
		if ln.l == l && is(ln) {
			return ln
		}
	}
	return nil
}

// waitInQueue lets a call wait behind a key until it has its answer, its caller has gone, or this
// replica leads no more. It fails with errEvicted if the call has to see for itself.
func (h *groupReplica) waitInQueue(l *leadership, p space.PartitionID, key []byte, q *queuedCall) ([]byte, error) {
	if err := h.join(l, p, key, q); err != nil {
		return nil, err
	}
	select {
	case out := <-q.answer:
		return out.Reply, out.Err
	case <-q.ctx.Done():
	}
	h.hotKeys.leave(p, q)
	maybe := q.abandon()
	select {
	case out := <-q.answer:
		if !errors.Is(out.Err, errEvicted) {
			return out.Reply, out.Err
		}
	default:
	}
	if maybe {
		return nil, rpc.Indeterminate(context.Cause(q.ctx))
	}
	return nil, leftQueueError(q)
}

// leftQueueError is the error of a call whose caller has gone before it could take effect.
func leftQueueError(q *queuedCall) error {
	return fmt.Errorf("%w: the caller has left the line: %w", ErrUnavailable, context.Cause(q.ctx))
}

// join puts a call into the line behind a key. If there is none, there is one now.
func (h *groupReplica) join(l *leadership, p space.PartitionID, key []byte, q *queuedCall) error {
	ls := &h.hotKeys
	ls.mu.Lock()
	defer ls.mu.Unlock()
	if h.serving() != l {
		return &NotLeaderError{Group: h.id} // nobody would release it
	}
	ln := ls.findLocked(l, p, func(ln *keyQueue) bool { return ln.hasKey(key) })
	if ln == nil {
		ln = &keyQueue{partition: p, keys: [][]byte{slices.Clone(key)}, l: l, wake: make(chan struct{}, 1)}
		if ls.mu.by == nil {
			ls.mu.by = map[space.PartitionID][]*keyQueue{}
		}
		ls.mu.by[p] = append(ls.mu.by[p], ln)
		ls.count.Add(1)
		go h.serveQueue(ln)
	}
	if len(ln.calls) >= rpc.MaxLine {
		return ErrLineFull
	}
	ln.join(q)
	wake.Signal(ln.wake)
	return nil
}

// leave takes a call out of the line that it stands in, if it does.
func (ls *keyQueues) leave(p space.PartitionID, q *queuedCall) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	for _, ln := range ls.mu.by[p] {
		if ln.leave(q) {
			return
		}
	}
}

// next calls the first one in line; nil if nobody can be run now.
func (ls *keyQueues) next(ln *keyQueue, now time.Time) *queuedCall {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	return ln.next(now)
}

// requeue puts a call that had no effect into its line again, at its old place. met is the key of the
// entry that it has met somebody at: if that has another line, the two become one.
func (ls *keyQueues) requeue(ln *keyQueue, q *queuedCall, met []byte) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	for ln.mergedInto != nil {
		ln = ln.mergedInto
	}
	if ln.closed {
		q.finish(Outcome{Err: errEvicted}) // it finds out who leads
		return
	}
	if len(met) > 0 && !ln.hasKey(met) {
		other := ls.findLocked(ln.l, ln.partition, func(x *keyQueue) bool { return x != ln && x.hasKey(met) })
		if other != nil {
			all := ls.mu.by[ln.partition]
			if slices.Index(all, other) < slices.Index(all, ln) {
				ln, other = other, ln
			}
			ln.absorb(other)
			ls.removeLocked(other)
		}
	}
	ln.join(q)
	wake.Signal(ln.wake)
}

func (ls *keyQueues) removeLocked(ln *keyQueue) {
	ln.closed = true
	ls.clearUrgentLocked(ln)
	all := ls.mu.by[ln.partition]
	if i := slices.Index(all, ln); i >= 0 {
		if all = slices.Delete(all, i, i+1); len(all) == 0 {
			delete(ls.mu.by, ln.partition)
		} else {
			ls.mu.by[ln.partition] = all
		}
		ls.count.Add(-1)
	}
	wake.Signal(ln.wake)
}

// prioritize makes others leave the entry of a line alone if they were quicker than its last row, and
// reports whether it did.
func (ls *keyQueues) prioritize(ln *keyQueue) bool {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	if !ln.lostConflict || ln.urgent || ln.closed {
		return false
	}
	ln.urgent = true
	ls.urgent.Add(1)
	return true
}

// served notes what came of a row: some calls were answered, or others were quicker than all.
func (ls *keyQueues) served(ln *keyQueue, beaten bool) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	ls.clearUrgentLocked(ln)
	ln.lostConflict = beaten
}

func (ls *keyQueues) clearUrgentLocked(ln *keyQueue) {
	if ln.urgent {
		ln.urgent = false
		ls.urgent.Add(-1)
		ls.urgentDone.Ring()
	}
}

// yield waits before a command that would once more undo the work of a line, until that is
// served, or for maxYield.
func (ls *keyQueues) yield(ctx context.Context, p space.PartitionID, ops []space.Op) {
	if ls.urgent.Load() == 0 {
		return
	}
	timer := time.NewTimer(maxYield)
	defer timer.Stop()
	for {
		calm := ls.urgentDone.Heard()
		ls.mu.Lock()
		waits := slices.ContainsFunc(ls.mu.by[p], func(ln *keyQueue) bool { return ln.urgent && ln.disturbs(ops) })
		ls.mu.Unlock()
		if !waits {
			return
		}
		select {
		case <-calm:
		case <-timer.C:
			return
		case <-ctx.Done():
			return
		}
	}
}

// recordWrites notes what a row has written, before it is proposed.
func (ls *keyQueues) recordWrites(ln *keyQueue, x *writeOverlay, calls int) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	for ln.mergedInto != nil {
		ln = ln.mergedInto
	}
	ln.last, ln.lingers = x, calls > 1
}

// await waits until a call can be run, and reports whether there is one: otherwise the line
// is over.
func (ls *keyQueues) await(ln *keyQueue) bool {
	idle := time.Now().Add(queueLinger)
	for {
		ls.mu.Lock()
		now := time.Now()
		wait, some := ln.soonest(now)
		switch {
		case ln.closed:
			ls.mu.Unlock()
			return false
		case some && wait <= 0:
			ls.mu.Unlock()
			return true
		case !some && (!ln.lingers || !now.Before(idle)):
			ls.removeLocked(ln)
			ls.mu.Unlock()
			return false
		case !some:
			wait = idle.Sub(now)
		}
		ls.mu.Unlock()
		timer := time.NewTimer(wait)
		select {
		case <-ln.wake:
			// Let those come who are about to: the first one would else be served alone.
			runtime.Gosched()
		case <-timer.C:
		}
		timer.Stop()
	}
}

// release sends everybody who stands in line away: this replica leads no more.
func (ls *keyQueues) release(err error) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	for _, all := range ls.mu.by {
		for _, ln := range slices.Clone(all) {
			for _, q := range ln.calls {
				q.finish(Outcome{Err: err})
			}
			ln.calls = nil
			ls.removeLocked(ln)
		}
	}
}
