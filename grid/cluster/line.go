package cluster

import (
	"bytes"
	"cmp"
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
)

// queued is a call of a handler, which stands in line once it has met others at an entry.
type queued struct {
	ctx     context.Context //nolint:containedctx // of the one call
	call    *Invocation
	number  uint64    // it goes before all who came after it
	attempt uint8     // of its next command
	ready   time.Time // it is not run before; zero: at any time
	fate    atomic.Uint32
	answer  chan Outcome // one slot
	// tell takes the place of answer where no goroutine waits for the call; told says that it was called.
	tell func(Outcome)
	told atomic.Bool
	// searches says that its handler finds entries by a filter.
	searches atomic.Bool
}

// Fates of a call in line. From calledOn on its command may take effect.
const (
	fateOpen     = 0 // it had no effect so far
	fateProposed = 1
	fateGone     = 2 // nobody wants the answer
)

// propose notes that the call's command may take effect from now on; false if its caller
// has gone.
func (q *queued) propose() bool { return q.fate.CompareAndSwap(fateOpen, fateProposed) }

// reopen notes that the command had no effect and never will; false if the caller has gone.
func (q *queued) reopen() bool { return q.fate.CompareAndSwap(fateProposed, fateOpen) }

// abandon notes that the caller has gone, and reports whether the call may take effect.
func (q *queued) abandon() (maybe bool) { return q.fate.Swap(fateGone) == fateProposed }

// finish answers the call, and waits for nobody.
func (q *queued) finish(out Outcome) {
	if q.tell != nil {
		if !q.told.Swap(true) {
			q.tell(out)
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
func (q *queued) command(ops []space.Op) space.Command {
	return space.Command{
		History: q.call.History, Session: q.call.Session, Sequence: q.call.Sequence, Acked: q.call.Acked,
		Deadline: q.call.Deadline, Attempt: q.attempt, Ops: ops,
	}
}

// again makes ready for another proposal after one was aborted; false if there can be none.
// kept says that the answer was that of an earlier sending of the call, whose attempts went
// further: it is caught up with quickly.
func (q *queued) again(kept bool) bool {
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

// line is the calls that wait for an entry, in the order of their coming. It decides and
// does not act: its owner is lines.
type line struct {
	partition space.PartitionID
	keys      [][]byte // of the entry, in whichever space; several once lines have met
	calls     []*queued
	// last is what the row before has written, or the one that is on its way: whoever uses
	// that stands in line too.
	last *leavings
	// lingers says that several calls were served together: more are likely to come.
	lingers bool
	// beaten says that somebody who does not stand in line was quicker than the whole last row.
	// The next one is urgent: others leave the entry alone until it is applied.
	beaten, urgent bool
	// into is the line that this one has become part of.
	into *line
	over bool // it serves nobody any more

	l    *leadership
	wake chan struct{} // somebody has come, or it is over; one slot
}

func byNumber(a, b *queued) int { return cmp.Compare(a.number, b.number) }

// join puts a call where its number belongs.
func (ln *line) join(q *queued) {
	n := len(ln.calls)
	if n > 0 && ln.calls[n-1].number > q.number {
		n, _ = slices.BinarySearchFunc(ln.calls, q, byNumber)
	}
	ln.calls = slices.Insert(ln.calls, n, q)
}

// leave takes a call out; false if it does not stand here.
func (ln *line) leave(q *queued) bool {
	n, found := slices.BinarySearchFunc(ln.calls, q, byNumber)
	if found {
		ln.drop(n)
	}
	return found
}

func (ln *line) drop(n int) {
	if n == 0 {
		ln.calls[0] = nil
		ln.calls = ln.calls[1:]
		return
	}
	ln.calls = slices.Delete(ln.calls, n, n+1)
}

// next takes out the first call that may be run by now, or returns nil.
func (ln *line) next(now time.Time) *queued {
	for n, q := range ln.calls {
		if !q.ready.After(now) {
			ln.drop(n)
			return q
		}
	}
	return nil
}

// soonest returns how long it is until a call may be run; false if none stands in line.
func (ln *line) soonest(now time.Time) (time.Duration, bool) {
	wait, some := time.Duration(0), false
	for _, q := range ln.calls {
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

// of reports whether the line is that of a key.
func (ln *line) of(key []byte) bool {
	return slices.ContainsFunc(ln.keys, func(k []byte) bool { return bytes.Equal(k, key) })
}

// concerns reports whether somebody who uses an entry has to stand here.
func (ln *line) concerns(id space.ID, key []byte) bool { return ln.of(key) || ln.last.has(id, key) }

// disturbs reports whether operations would undo the work of a row of the line.
func (ln *line) disturbs(ops []space.Op) bool {
	return slices.ContainsFunc(ops, func(o space.Op) bool {
		switch o.Code {
		case space.OpCheck, space.OpCheckValue, space.OpCheckMatch, space.OpRead, space.OpReadMatch, space.OpRespond:
			return false
		default:
			return len(o.Key) > 0 && ln.of(o.Key)
		}
	})
}

// absorb takes over the calls of a line whose calls use the same entries: beside each other
// they would only undo each other's work.
func (ln *line) absorb(other *line) {
	for _, key := range other.keys {
		if !ln.of(key) {
			ln.keys = append(ln.keys, key)
		}
	}
	ln.calls = append(ln.calls, other.calls...)
	slices.SortFunc(ln.calls, byNumber)
	other.calls, other.into, other.over = nil, ln, true
}
