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
	// lineLingers is how long a line of several stays when it is empty: those who have just
	// been answered tend to come back.
	lineLingers = 100 * time.Millisecond
	// giveWayTime is how long others leave an entry alone at most, for a line that they have been
	// quicker than. A row is applied in a fraction of it.
	giveWayTime = handlerTime
)

// errPassedOver tells a call that its line has gone on without it.
var errPassedOver = errors.New("cluster: the line has gone on")

// lines are the lines of the partitions that a replica leads.
type lines struct {
	came  atomic.Uint64 // calls so far
	count atomic.Int32  // lines: where there are none, calls pass by without the lock
	// urgent counts the lines for which others have to wait; calm is rung when one has been served.
	urgent atomic.Int32
	calm   wake.Bell

	mu struct {
		sync.Mutex
		by map[space.PartitionID][]*line // the oldest first
	}
}

// called returns a call that has just come.
func (ls *lines) called(ctx context.Context, call *Invocation) *queued {
	return &queued{ctx: ctx, call: call, number: ls.came.Add(1), answer: make(chan Outcome, 1)}
}

// behind returns the key behind which a call has to wait that uses some entries: nil if
// nobody else does.
func (ls *lines) behind(l *leadership, p space.PartitionID, ops []space.Op) []byte {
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

// there reports whether there is a line behind a key.
func (ls *lines) there(l *leadership, p space.PartitionID, key []byte) bool {
	if ls.count.Load() == 0 {
		return false
	}
	ls.mu.Lock()
	defer ls.mu.Unlock()
	return ls.lineLocked(l, p, func(ln *line) bool { return ln.of(key) }) != nil
}

func (ls *lines) lineLocked(l *leadership, p space.PartitionID, is func(*line) bool) *line {
	for _, ln := range ls.mu.by[p] {
		if ln.l == l && is(ln) {
			return ln
		}
	}
	return nil
}

// stand lets a call wait behind a key until it has its answer, its caller has gone, or this
// replica leads no more. It fails with errPassedOver if the call has to see for itself.
func (h *held) stand(l *leadership, p space.PartitionID, key []byte, q *queued) ([]byte, error) {
	if err := h.join(l, p, key, q); err != nil {
		return nil, err
	}
	select {
	case out := <-q.answer:
		return out.Reply, out.Err
	case <-q.ctx.Done():
	}
	h.lines.leave(p, q)
	maybe := q.abandon()
	select {
	case out := <-q.answer:
		if !errors.Is(out.Err, errPassedOver) {
			return out.Reply, out.Err
		}
	default:
	}
	if maybe {
		return nil, rpc.Indeterminate(context.Cause(q.ctx))
	}
	return nil, leftLine(q)
}

// leftLine is the error of a call whose caller has gone before it could take effect.
func leftLine(q *queued) error {
	return fmt.Errorf("%w: the caller has left the line: %w", ErrUnavailable, context.Cause(q.ctx))
}

// join puts a call into the line behind a key. If there is none, there is one now.
func (h *held) join(l *leadership, p space.PartitionID, key []byte, q *queued) error {
	ls := &h.lines
	ls.mu.Lock()
	defer ls.mu.Unlock()
	if h.serving() != l {
		return &NotLeaderError{Group: h.id} // nobody would release it
	}
	ln := ls.lineLocked(l, p, func(ln *line) bool { return ln.of(key) })
	if ln == nil {
		ln = &line{partition: p, keys: [][]byte{slices.Clone(key)}, l: l, wake: make(chan struct{}, 1)}
		if ls.mu.by == nil {
			ls.mu.by = map[space.PartitionID][]*line{}
		}
		ls.mu.by[p] = append(ls.mu.by[p], ln)
		ls.count.Add(1)
		go h.serveLine(ln)
	}
	if len(ln.calls) >= rpc.MaxLine {
		return ErrLineFull
	}
	ln.join(q)
	wake.Signal(ln.wake)
	return nil
}

// leave takes a call out of the line that it stands in, if it does.
func (ls *lines) leave(p space.PartitionID, q *queued) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	for _, ln := range ls.mu.by[p] {
		if ln.leave(q) {
			return
		}
	}
}

// next calls the first one in line; nil if nobody can be run now.
func (ls *lines) next(ln *line, now time.Time) *queued {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	return ln.next(now)
}

// back puts a call that had no effect into its line again, at its old place. met is the key of the
// entry that it has met somebody at: if that has another line, the two become one.
func (ls *lines) back(ln *line, q *queued, met []byte) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	for ln.into != nil {
		ln = ln.into
	}
	if ln.over {
		q.finish(Outcome{Err: errPassedOver}) // it finds out who leads
		return
	}
	if len(met) > 0 && !ln.of(met) {
		other := ls.lineLocked(ln.l, ln.partition, func(x *line) bool { return x != ln && x.of(met) })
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

func (ls *lines) removeLocked(ln *line) {
	ln.over = true
	ls.calmLocked(ln)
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

// hurry makes others leave the entry of a line alone if they were quicker than its last row, and
// reports whether it did.
func (ls *lines) hurry(ln *line) bool {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	if !ln.beaten || ln.urgent || ln.over {
		return false
	}
	ln.urgent = true
	ls.urgent.Add(1)
	return true
}

// served notes what came of a row: some calls were answered, or others were quicker than all.
func (ls *lines) served(ln *line, beaten bool) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	ls.calmLocked(ln)
	ln.beaten = beaten
}

func (ls *lines) calmLocked(ln *line) {
	if ln.urgent {
		ln.urgent = false
		ls.urgent.Add(-1)
		ls.calm.Ring()
	}
}

// giveWay waits before a command that would once more undo the work of a line, until that is
// served, or for giveWayTime.
func (ls *lines) giveWay(ctx context.Context, p space.PartitionID, ops []space.Op) {
	if ls.urgent.Load() == 0 {
		return
	}
	timer := time.NewTimer(giveWayTime)
	defer timer.Stop()
	for {
		calm := ls.calm.Heard()
		ls.mu.Lock()
		waits := slices.ContainsFunc(ls.mu.by[p], func(ln *line) bool { return ln.urgent && ln.disturbs(ops) })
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

// left notes what a row has written, before it is proposed.
func (ls *lines) left(ln *line, x *leavings, calls int) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	for ln.into != nil {
		ln = ln.into
	}
	ln.last, ln.lingers = x, calls > 1
}

// await waits until a call can be run, and reports whether there is one: otherwise the line
// is over.
func (ls *lines) await(ln *line) bool {
	idle := time.Now().Add(lineLingers)
	for {
		ls.mu.Lock()
		now := time.Now()
		wait, some := ln.soonest(now)
		switch {
		case ln.over:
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
func (ls *lines) release(err error) {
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
