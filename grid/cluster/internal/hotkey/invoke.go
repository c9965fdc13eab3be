package hotkey

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/keylock"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

// Invoke runs a handler until its transaction commits on the state that it read, and returns the
// reply of that command. Each run proposes another attempt of the same command, and at most one
// attempt takes effect.
//
// The call runs at once unless its routing key has a queue. After a conflict it waits in the queue of
// the contended key. Invoke blocks until the call is answered, ctx ends or the leadership ends. It
// fails with [rpc.ErrLineFull] if the queue is full. If ctx ends after the command was proposed, the
// error says that the outcome is unknown.
func (sc *Scheduler) Invoke(ctx context.Context, l Leader, p Partition, call *rpc.Invocation) ([]byte, error) {
	q := sc.newCall(ctx, call)
	q.answer = make(chan rpc.Outcome, 1)
	defer q.trace.End()
	behind := call.Key
	if !sc.exists(l, p.ID(), behind) {
		behind = nil
	}
	return sc.runCall(l, p, q, behind, false)
}

// Enqueue is the non-blocking form of [Scheduler.Invoke], for [rpc.Usher]. If the call's routing key
// has a queue, it returns true and calls answer at most once, possibly before it returns. Otherwise
// it returns false and does nothing.
func (sc *Scheduler) Enqueue(ctx context.Context, l Leader, call *rpc.Invocation, answer func(rpc.Outcome)) bool {
	p := l.Partition(call.Partition)
	if p == nil || !sc.exists(l, p.ID(), call.Key) {
		return false
	}
	q := sc.newCall(ctx, call)
	q.callback = func(out rpc.Outcome) {
		if !errors.Is(out.Err, errEvicted) {
			q.trace.End()
			answer(out)
			return
		}
		alone := &queuedCall{ctx: q.ctx, call: call, number: q.number, attempt: q.attempt, trace: q.trace, answer: make(chan rpc.Outcome, 1)}
		go func() {
			reply, err := sc.runCall(l, p, alone, nil, true)
			q.trace.End()
			answer(rpc.Outcome{Reply: reply, Err: err})
		}()
	}
	if err := sc.join(l, p.ID(), call.Key, q); err != nil {
		q.finish(rpc.Outcome{Err: err})
	}
	return true
}

// runCall drives a call until it is answered. The call waits in the queue of the key behind, or runs
// alone if behind is nil. passed means that a queue has evicted the call.
func (sc *Scheduler) runCall(l Leader, p Partition, q *queuedCall, behind []byte, passed bool) ([]byte, error) {
	for ; ; passed = true {
		if behind == nil {
			reply, met, err := sc.invokeAlone(l, p, q, passed)
			if met == nil {
				return reply, err
			}
			behind = met
		}
		reply, err := sc.waitInQueue(l, p.ID(), behind, q)
		if !errors.Is(err, errEvicted) {
			return reply, err
		}
		behind = nil
	}
}

// invokeAlone runs a call outside any queue. After a conflict it returns the key to queue at. An
// evicted call (passed) is not queued again: it is retried until its context ends.
func (sc *Scheduler) invokeAlone(l Leader, p Partition, q *queuedCall, passed bool) (reply, behind []byte, err error) {
	ctx := q.ctx
	for {
		out, v := sc.runAlone(l, p, q, passed)
		switch {
		case v.final:
			return out.Reply, nil, out.Err
		case v.queue != nil:
			return nil, v.queue, nil
		case v.locked && !backoff.Pause(ctx, lockWait):
			return nil, nil, fmt.Errorf("%w: %w", rpc.ErrUnavailable, space.CodeLocked.Err())
		case ctx.Err() != nil:
			return nil, nil, fmt.Errorf("%w: others change what the handler reads before it is done: %w", rpc.ErrUnavailable, context.Cause(ctx))
		case v.locked && !passed && q.attempt >= lockedAttempts && v.lockedKey.Key != "":
			return nil, []byte(v.lockedKey.Key), nil
		case !v.locked && !passed:
			if len(v.conflictKey) == 0 || q.searches.Load() {
				// A search finds a different entry each time, so queue at the routing key.
				v.conflictKey = q.call.Key
			}
			return nil, v.conflictKey, nil
		}
	}
}

// runAlone runs the handler once and proposes its command. The outcome is valid only if the decision
// is final.
//
// A refusal needs no command the first time a call is sent; see pendingRefusal. On a retry, an
// earlier attempt may have taken effect, and the handler may refuse because it sees that effect. The
// refusal is then proposed like a transaction, so that the deduplication record of the earlier
// attempt wins if there is one.
func (sc *Scheduler) runAlone(l Leader, p Partition, q *queuedCall, passed bool) (rpc.Outcome, retryDecision) {
	ctx, call, since := q.ctx, q.call, p.Changelog().Last()
	ops, err := sc.runDetached(q, func() ([]space.Op, error) { return sc.handle(l, p, q) })
	if err != nil {
		if abandoned, ok := errors.AsType[abandonedError](err); ok {
			return rpc.Outcome{Err: abandoned.error}, retryDecision{final: true}
		}
		handler, own := errors.AsType[*rpc.HandlerError](err)
		switch {
		case !call.Repeat && dependsOnReads(err):
			return sc.refuseAlone(ctx, l, p, &pendingRefusal{err, checks(ops), since})
		case !own:
			return rpc.Outcome{Err: err}, retryDecision{final: true}
		}
		ops = respondRefusal(ops, handler)
	}
	if !passed {
		if behind := sc.queueKeyFor(l, p.ID(), ops); behind != nil {
			return rpc.Outcome{}, retryDecision{queue: behind}
		}
		if behind := blockedKey(l.Locks(), ops); behind != nil {
			return rpc.Outcome{}, retryDecision{queue: slices.Clone(behind)}
		}
	}
	c := q.command(ops)
	sub := rpc.Submission{Partition: call.Partition, Command: c.Append(nil)}
	if _, err := l.Admit(ctx, sub, nil, sc.cfg.AdmitDeadline()); err != nil {
		if !call.Repeat && malformedCommand(err) {
			return sc.refuseAlone(ctx, l, p, &pendingRefusal{err, checks(ops), since})
		}
		return rpc.Outcome{Err: err}, retryDecision{final: true}
	}
	stamp := l.Clock(p.ID(), time.Now())
	out := l.Submit(ctx, []rpc.Submission{sub})[0]
	sc.traceCommit(q, out)
	sc.publishHeld(q, out)
	v := decideRetry(out, sub.Command, stamp)
	if !v.final && !q.nextAttempt(v.deduplicated) {
		return rpc.Outcome{Reply: spentReply()}, retryDecision{final: true}
	}
	return out, v
}

// respondRefusal returns the operations that record a refusal in the log: the checks of the handler's
// reads, then its error.
func respondRefusal(ops []space.Op, refused *rpc.HandlerError) []space.Op {
	ops = checks(ops)
	if refused.Code != "" {
		ops = append(ops, space.Op{Code: space.OpRespond, Value: []byte(refused.Code)})
	}
	return append(ops, space.Op{Code: space.OpRespond, Value: []byte(refused.Message), Limit: rpc.Refused})
}

// retryDecision says what to do with a call after one attempt.
type retryDecision struct {
	final        bool        // the outcome is the call's answer; otherwise the attempt had no effect
	locked       bool        // a cross-partition transaction has locked an entry
	lockedKey    keylock.Key // of that entry, if the command names it
	conflictKey  []byte      // the key of an entry that changed after it was read
	deduplicated bool        // the reply is the recorded one of an earlier proposal
	queue        []byte      // nothing was proposed, because calls that use the same entries are queued at this key
}

// decideRetry classifies the outcome of a command. stamp is the time on the partition's clock before
// the command was proposed.
func decideRetry(out rpc.Outcome, command []byte, stamp space.Time) retryDecision {
	if out.Err != nil || !space.Aborted(out.Reply) {
		return retryDecision{final: true}
	}
	r, err := space.DecodeReply(out.Reply)
	if err != nil || r.Failed < 0 || r.Failed >= len(r.Results) {
		return retryDecision{final: true}
	}
	v := retryDecision{deduplicated: r.Clock < stamp}
	code := r.Results[r.Failed].Code
	if code != space.CodeLocked && code != space.CodeConflict && code != space.CodeTrimmed {
		v.final = true
		return v
	}
	var c space.Command
	var failed space.Op
	if !v.deduplicated && space.DecodeCommand(&c, command) == nil && r.Failed < len(c.Ops) {
		failed = c.Ops[r.Failed]
	}
	if v.locked = code == space.CodeLocked; v.locked {
		v.lockedKey = keylock.Key{Space: failed.Space, Key: string(failed.Key)}
	} else {
		v.conflictKey = failed.Key
	}
	return v
}

// spentReply is the reply to a call that has run out of attempts. The last attempt has closed the
// call's identity for good, so the sender retries with a new one.
func spentReply() []byte {
	r := space.Reply{Code: space.CodeForgotten, Failed: -1}
	return r.Append(nil)
}

// runDetached runs a call's handler on its own goroutine, so that one that hangs blocks neither its
// caller nor the member.
func (sc *Scheduler) runDetached(q *queuedCall, handle func() ([]space.Op, error)) ([]space.Op, error) {
	var ops []space.Op
	go func() {
		var err error
		ops, err = handle()
		q.finish(rpc.Outcome{Reply: []byte{}, Err: err})
	}()
	select {
	case out := <-q.answer:
		if out.Reply == nil {
			return nil, abandonedError{out.Err}
		}
		return ops, out.Err
	case <-q.ctx.Done():
		return nil, fmt.Errorf("%w: the handler has not returned: %w", rpc.ErrUnavailable, context.Cause(q.ctx))
	case <-sc.ctx.Done():
		return nil, &rpc.NotLeaderError{Group: sc.cfg.Group}
	}
}

// abandonedError wraps the answer to a call whose handler is still running; see [View.Abandon].
type abandonedError struct{ error }

// handle runs the handler. If the handler fails after the view hid an expired entry from it, handle
// ticks the partition and runs the handler again: the expiry counts only once it is in the log, and
// the lease may be renewed before that. A transaction needs no second run, because its command is
// stamped later than the handler's view.
func (sc *Scheduler) handle(l Leader, p Partition, q *queuedCall) ([]space.Op, error) {
	ctx := q.ctx
	v := &View{ctx: ctx, sc: sc, l: l, q: q, p: p, now: l.Clock(p.ID(), time.Now())}
	ops, err := sc.attempt(q, v)
	if err != nil && v.hid.Load() && !errors.Is(err, rpc.ErrUnavailable) {
		if err := l.Tick(ctx, p.ID()); err != nil {
			return nil, err
		}
		ops, err = sc.attempt(q, v)
	}
	if err != nil {
		return ops, refusal(err)
	}
	return ops, nil
}

// checks filters ops in place, keeping only the checks of what a transaction read.
func checks(ops []space.Op) []space.Op {
	return slices.DeleteFunc(ops, func(o space.Op) bool {
		return o.Code != space.OpCheck && o.Code != space.OpCheckValue && o.Code != space.OpCheckMatch
	})
}

const (
	// lockWait is how long a call waits before it is retried when a prepared transaction has locked one
	// of its entries.
	lockWait = 20 * time.Millisecond
	// lockedAttempts is the number of attempts after which such a call has its queue lock the entry, so
	// that no further transaction is prepared on it.
	lockedAttempts = 2
)

// refusal converts an error of Config.Invoke to an error of [rpc.Service].
func refusal(err error) error {
	var handler *rpc.HandlerError
	var refused *space.Error
	switch {
	case errors.Is(err, rpc.ErrUnknownHandler), errors.Is(err, rpc.ErrUnavailable), errors.Is(err, rpc.ErrOverloaded),
		errors.As(err, &handler), errors.As(err, &refused):
		return err
	}
	return &rpc.HandlerError{Message: err.Error()}
}
