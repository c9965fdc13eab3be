package hotkey

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"slices"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/callroute"
	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/keylock"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/tracing"
	"github.com/spacegrid/spacegrid/internal/status/cost"
)

// queuedCall is the state of one handler call. The call joins a queue when it contends for a key.
type queuedCall struct {
	ctx     context.Context //nolint:containedctx // of the one call
	call    *rpc.Invocation
	number  uint64    // arrival order, which is also the order in a queue
	attempt uint8     // of the next proposal
	ready   time.Time // the earliest time for the next run; zero means at once
	queue   *keyQueue // the last one that it has joined; guarded by the mutex of the Scheduler
	state   atomic.Uint32
	answer  chan rpc.Outcome // capacity 1
	// callback replaces answer when no goroutine waits for the call. calledBack ensures that it runs
	// only once.
	callback   func(rpc.Outcome)
	calledBack atomic.Bool
	// searches is set once the handler has searched with a filter, and searchesPartitions once it has done so
	// without an index of the group.
	searches, searchesPartitions atomic.Bool
	runs                         atomic.Int32 // see View.CountRun
	// held has the messages of the last run that had any.
	held atomic.Pointer[heldMessages]
	// trace is nil unless the call is sampled.
	trace *tracing.Call
	// conflicts is set by a run, until that is counted as lost.
	conflicts *cost.Meter
	// leader and meter are set for a call that enters a lane.
	leader Leader
	meter  *callroute.Meter
}

// gone reports whether the caller no longer waits.
func (q *queuedCall) gone(now time.Time) bool { return q.ctx.Err() != nil || rpc.Expired(q.call, now) }

// contendedKey returns the key at which a call queues after it has lost a conflict.
func (q *queuedCall) contendedKey(v retryDecision) queueKey {
	if len(v.met.key) == 0 || q.searches.Load() { // a search finds a different entry each time
		return q.routingKey()
	}
	return v.met
}

// States of a queuedCall.
const (
	callOpen      = 0 // no attempt has taken effect or is in flight
	callProposed  = 1
	callAbandoned = 2 // the caller has given up
)

// propose records that the call's command may take effect from now on. It returns false if the caller
// has given up.
func (q *queuedCall) propose() bool { return q.state.CompareAndSwap(callOpen, callProposed) }

// reopen records that the proposed attempt had no effect and never will. It returns false if the
// caller has given up.
func (q *queuedCall) reopen() bool { return q.state.CompareAndSwap(callProposed, callOpen) }

// abandon records that the caller has given up, and reports whether the call may still take effect.
func (q *queuedCall) abandon() (maybe bool) { return q.state.Swap(callAbandoned) == callProposed }

// finish delivers the call's outcome without waiting for the caller to receive it.
func (q *queuedCall) finish(out rpc.Outcome) {
	if q.callback != nil {
		if !q.calledBack.Swap(true) {
			q.callback(out)
		}
		return
	}
	select {
	case q.answer <- out:
	default: // already answered
	}
}

// nextAttempt advances the attempt number after an abort. It returns false if no attempts are left.
// kept means that the reply was recorded for an earlier sending of the call, which reached a higher
// attempt. The number is then doubled to catch up quickly.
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

// queueKey is a key that calls contend for, in any space. The zero value is no key.
type queueKey struct {
	partition space.PartitionID
	key       []byte
}

func keyOfOp(o *space.Op) queueKey { return queueKey{o.Home, o.Key} }

// searchPartition is the pseudo partition of the keys of searches.
const searchPartition space.PartitionID = control.MaxPartitions

// keyOfSearch returns a key that stands for the filter of a search's check. Calls with different routing keys may each add a match
// to the same search. Their queues would abort each other, with one winner in each round, so they merge at this key.
func keyOfSearch(o *space.Op) queueKey {
	key := binary.AppendUvarint([]byte("\x00search"), uint64(o.Space))
	return queueKey{searchPartition, append(append(key, o.Template...), o.Predicate...)}
}

func (q *queuedCall) routingKey() queueKey { return queueKey{q.call.Partition, q.call.Key} }

// keyQueue holds the calls that wait for one key, in arrival order. They may have any homes in the group. It is a
// passive data structure, guarded by the mutex of the Scheduler.
type keyQueue struct {
	first  queueKey   // the key for which it was opened; immutable
	keys   []queueKey // several after queues have merged
	opened uint64     // the number of its first call
	calls  []*queuedCall
	delay  queueDelay
	// last holds the writes of the latest proposed batch. A call that uses one of those entries joins
	// this queue too.
	last *writeOverlay
	// lingers means that the last batch had several calls, so more are likely to arrive.
	lingers bool
	// lostConflict means that a writer outside the queue made every call of the last batch abort. The
	// next batch is then urgent: other writers yield the key until it is applied.
	lostConflict, urgent bool
	// contended has the keys that the next batch locks, because transactions of clients use them too.
	contended map[keylock.Key]keylock.Mode
	pauses    []queuePause // that have not begun
	// mergedInto is the queue that has absorbed this one.
	mergedInto *keyQueue
	closed     bool // the queue accepts no more calls

	l    Leader
	wake chan struct{} // a call has arrived or the queue has closed; capacity 1
}

func byNumber(a, b *queuedCall) int { return cmp.Compare(a.number, b.number) }

// join inserts a call in arrival order.
func (kq *keyQueue) join(q *queuedCall) {
	q.trace.Enqueue()
	q.queue = kq
	kq.delay.joined++
	n := len(kq.calls)
	if n > 0 && kq.calls[n-1].number > q.number {
		n, _ = slices.BinarySearchFunc(kq.calls, q, byNumber)
	}
	kq.calls = slices.Insert(kq.calls, n, q)
}

// leave removes a call. It returns false if the call is not in this queue.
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

// next removes and returns the first call that is ready at now, or nil.
func (kq *keyQueue) next(now time.Time) *queuedCall {
	for n, q := range kq.calls {
		if !q.ready.After(now) {
			kq.drop(n)
			return q
		}
	}
	return nil
}

// soonest returns the time until a call is ready, or false if the queue is empty.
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

// hasKey reports whether key is one of the queue's keys.
func (kq *keyQueue) hasKey(key []byte) bool {
	return slices.ContainsFunc(kq.keys, func(k queueKey) bool { return bytes.Equal(k.key, key) })
}

// concerns reports whether a call that uses an entry must join this queue.
func (kq *keyQueue) concerns(id space.ID, key []byte) bool {
	return kq.hasKey(key) || kq.last.has(id, key)
}

// disturbs reports whether ops write one of the queue's keys, which would abort its batch.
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

// current returns the queue that has the calls of this one now.
func (kq *keyQueue) current() *keyQueue {
	for kq.mergedInto != nil {
		kq = kq.mergedInto
	}
	return kq
}

// absorb takes over the calls of another queue. Queues whose calls use the same entries would abort each
// other's batches if they ran side by side.
func (kq *keyQueue) absorb(other *keyQueue) {
	kq.calls = append(kq.calls, other.calls...)
	slices.SortFunc(kq.calls, byNumber)
	kq.delay.joined += len(other.calls)
	other.calls, other.mergedInto = nil, kq
}
