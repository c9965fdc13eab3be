package hotkey

import (
	"bytes"
	"cmp"
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
)

// queuedCall is a call of a handler, which stands in line once it has met others at an entry.
type queuedCall struct {
	ctx     context.Context //nolint:containedctx // of the one call
	call    *rpc.Invocation
	number  uint64    // it goes before all who came after it
	attempt uint8     // of its next command
	ready   time.Time // it is not run before; zero: at any time
	state   atomic.Uint32
	answer  chan rpc.Outcome // one slot
	// callback takes the place of answer where no goroutine waits for the call; told says that it was called.
	callback   func(rpc.Outcome)
	calledBack atomic.Bool
	// searches says that its handler finds entries by a filter.
	searches atomic.Bool
}

// Fates of a call in line. From calledOn on its command may take effect.
const (
	callOpen      = 0 // it had no effect so far
	callProposed  = 1
	callAbandoned = 2 // nobody wants the answer
)

// propose notes that the call's command may take effect from now on; false if its caller
// has gone.
func (q *queuedCall) propose() bool { return q.state.CompareAndSwap(callOpen, callProposed) }

// reopen notes that the command had no effect and never will; false if the caller has gone.
func (q *queuedCall) reopen() bool { return q.state.CompareAndSwap(callProposed, callOpen) }

// abandon notes that the caller has gone, and reports whether the call may take effect.
func (q *queuedCall) abandon() (maybe bool) { return q.state.Swap(callAbandoned) == callProposed }

// finish answers the call, and waits for nobody.
func (q *queuedCall) finish(out rpc.Outcome) {
	if q.callback != nil {
		if !q.calledBack.Swap(true) {
			q.callback(out)
		}
		return
	}
	select {
	case q.answer <- out:
	default: // it has an answer
	}
}

// command returns the next proposal of the call's one command. Only one of them ever takes
// effect.
func (q *queuedCall) command(ops []space.Op) space.Command {
	return space.Command{
		History: q.call.History, Session: q.call.Session, Sequence: q.call.Sequence, Acked: q.call.Acked,
		Deadline: q.call.Deadline, Attempt: q.attempt, Ops: ops,
	}
}

// nextAttempt makes ready for another proposal after one was aborted; false if there can be none.
// kept says that the answer was that of an earlier sending of the call, whose attempts went
// further: it is caught up with quickly.
func (q *queuedCall) nextAttempt(kept bool) bool {
	if q.attempt == space.FinalAttempt {
		return false
	}
	next := int(q.attempt) + 1
	if kept {
		next += int(q.attempt)
	}
	q.attempt = uint8(min(next, space.FinalAttempt))
	return true
}

// keyQueue is the calls that wait for an entry, in the order of their coming. It decides and
// does not act: its owner is lines.
type keyQueue struct {
	partition space.PartitionID
	keys      [][]byte // of the entry, in whichever space; several once lines have met
	calls     []*queuedCall
	// last is what the row before has written, or the one that is on its way: whoever uses
	// that stands in line too.
	last *writeOverlay
	// lingers says that several calls were served together: more are likely to come.
	lingers bool
	// lostConflict says that somebody who does not stand in line was quicker than the whole last row.
	// The next one is urgent: others leave the entry alone until it is applied.
	lostConflict, urgent bool
	// mergedInto is the line that this one has become part of.
	mergedInto *keyQueue
	closed     bool // it serves nobody any more

	l    Leader
	wake chan struct{} // somebody has come, or it is over; one slot
}

func byNumber(a, b *queuedCall) int { return cmp.Compare(a.number, b.number) }

// join puts a call where its number belongs.
func (kq *keyQueue) join(q *queuedCall) {
	n := len(kq.calls)
	if n > 0 && kq.calls[n-1].number > q.number {
		n, _ = slices.BinarySearchFunc(kq.calls, q, byNumber)
	}
	kq.calls = slices.Insert(kq.calls, n, q)
}

// leave takes a call out; false if it does not stand here.
func (kq *keyQueue) leave(q *queuedCall) bool {
	n, found := slices.BinarySearchFunc(kq.calls, q, byNumber)
	if found {
		kq.drop(n)
	}
	return found
}

func (kq *keyQueue) drop(n int) {
	if n == 0 {
		kq.calls[0] = nil
		kq.calls = kq.calls[1:]
		return
	}
	kq.calls = slices.Delete(kq.calls, n, n+1)
}

// next takes out the first call that may be run by now, or returns nil.
func (kq *keyQueue) next(now time.Time) *queuedCall {
	for n, q := range kq.calls {
		if !q.ready.After(now) {
			kq.drop(n)
			return q
		}
	}
	return nil
}

// soonest returns how long it is until a call may be run; false if none stands in line.
func (kq *keyQueue) soonest(now time.Time) (time.Duration, bool) {
	wait, some := time.Duration(0), false
	for _, q := range kq.calls {
		left := q.ready.Sub(now)
		if left <= 0 {
			return 0, true
		}
		if !some || left < wait {
			wait, some = left, true
		}
	}
	return wait, some
}

// hasKey reports whether the line is that of a key.
func (kq *keyQueue) hasKey(key []byte) bool {
	return slices.ContainsFunc(kq.keys, func(k []byte) bool { return bytes.Equal(k, key) })
}

// concerns reports whether somebody who uses an entry has to stand here.
func (kq *keyQueue) concerns(id space.ID, key []byte) bool {
	return kq.hasKey(key) || kq.last.has(id, key)
}

// disturbs reports whether operations would undo the work of a row of the line.
func (kq *keyQueue) disturbs(ops []space.Op) bool {
	return slices.ContainsFunc(ops, func(o space.Op) bool {
		switch o.Code {
		case space.OpCheck, space.OpCheckValue, space.OpCheckMatch, space.OpRead, space.OpReadMatch, space.OpRespond:
			return false
		default:
			return len(o.Key) > 0 && kq.hasKey(o.Key)
		}
	})
}

// absorb takes over the calls of a line whose calls use the same entries: beside each other
// they would only undo each other's work.
func (kq *keyQueue) absorb(other *keyQueue) {
	for _, key := range other.keys {
		if !kq.hasKey(key) {
			kq.keys = append(kq.keys, key)
		}
	}
	kq.calls = append(kq.calls, other.calls...)
	slices.SortFunc(kq.calls, byNumber)
	other.calls, other.mergedInto, other.closed = nil, kq, true
}
