package hotkey

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/service/errcode"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

// Invoke runs a handler until its transaction commits on the state that it read, and returns the
// reply of that command. Each run proposes another attempt of the same command, and at most one
// attempt takes effect.
//
// The call runs at once unless its routing key has a queue. After a conflict it waits in the queue of
// the contended key. Invoke blocks until the call is answered, ctx ends or the leadership ends. It
// fails with [rpc.ErrLineFull] if the queue is full. If ctx ends after the command was proposed, the
// error says that the outcome is unknown. It fails with [rpc.ErrOtherGroup], and without effect, if the handler uses a
// partition that the group does not have.
func (sc *Scheduler) Invoke(ctx context.Context, l Leader, p Partition, call *rpc.Invocation) ([]byte, error) {
	q := sc.newCall(ctx, call)
	q.answer = make(chan rpc.Outcome, 1)
	defer q.trace.End()
	behind := q.routingKey()
	if !sc.exists(l, behind) {
		behind = queueKey{}
	}
	return sc.runCall(l, p, q, behind, false)
}

// Enqueue is the non-blocking form of [Scheduler.Invoke], for [rpc.Usher]. If the call's routing key
// has a queue, it returns true and calls answer at most once, possibly before it returns. Otherwise
// it returns false and does nothing.
func (sc *Scheduler) Enqueue(ctx context.Context, l Leader, call *rpc.Invocation, answer func(rpc.Outcome)) bool {
	p := l.Partition(call.Partition)
	if p == nil || !sc.exists(l, queueKey{call.Partition, call.Key}) {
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
			reply, err := sc.runCall(l, p, alone, queueKey{}, true)
			q.trace.End()
			answer(rpc.Outcome{Reply: reply, Err: err})
		}()
	}
	if err := sc.join(l, q.routingKey(), q); err != nil {
		q.finish(rpc.Outcome{Err: err})
	}
	return true
}

// runCall drives a call until it is answered. The call waits in the queue of the key behind, or runs
// alone if that is zero. passed means that a queue has evicted the call.
func (sc *Scheduler) runCall(l Leader, p Partition, q *queuedCall, behind queueKey, passed bool) ([]byte, error) {
	for ; ; passed = true {
		if behind.key == nil {
			reply, met, err := sc.invokeAlone(l, p, q, passed)
			if met.key == nil {
				return reply, err
			}
			behind = met
		}
		reply, err := sc.waitInQueue(l, behind, q)
		if !errors.Is(err, errEvicted) {
			return reply, err
		}
		behind = queueKey{}
	}
}

// invokeAlone runs a call outside any queue. After a conflict it returns the key to queue at. An
// evicted call (passed) is not queued again: it is retried until its context ends.
func (sc *Scheduler) invokeAlone(l Leader, p Partition, q *queuedCall, passed bool) (reply []byte, behind queueKey, err error) {
	ctx := q.ctx
	for {
		out, v := sc.runAlone(l, p, q, passed)
		switch {
		case v.final:
			return out.Reply, queueKey{}, out.Err
		case v.queue.key != nil:
			return nil, v.queue, nil
		case v.locked && !backoff.Pause(ctx, lockWait):
			return nil, queueKey{}, fmt.Errorf("%w: %w", rpc.ErrUnavailable, space.CodeLocked.Err())
		case ctx.Err() != nil:
			return nil, queueKey{}, fmt.Errorf("%w: others change what the handler reads before it is done: %w", rpc.ErrUnavailable, context.Cause(ctx))
		case v.locked && !passed && q.attempt >= lockedAttempts && len(v.met.key) > 0:
			return nil, v.met, nil
		case !v.locked && !passed:
			if len(v.met.key) == 0 || q.searches.Load() {
				// A search finds a different entry each time, so queue at the routing key.
				v.met = q.routingKey()
			}
			return nil, v.met, nil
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
	ctx, call, view := q.ctx, q.call, sc.newView(l, p, q, time.Now())
	buf := commandBuffers.Get().(*commandBuffer)
	view.scratch = buf.run[:0]
	ops, err := sc.runDetached(q, func() ([]space.Op, error) { return sc.handle(l, view) })
	if err == nil { // otherwise the handler may still be running
		defer buf.release()
	} else {
		if abandoned, ok := errors.AsType[abandonedError](err); ok {
			return rpc.Outcome{Err: abandoned.error}, retryDecision{final: true}
		}
		handler, own := errors.AsType[*rpc.HandlerError](err)
		switch {
		case !call.Repeat && dependsOnReads(err):
			return sc.refuseAlone(ctx, l, view.refusal(err, ops))
		case !own:
			return rpc.Outcome{Err: err}, retryDecision{final: true}
		}
		ops = respondRefusal(ops, handler)
	}
	if !passed {
		if behind := sc.queueKeyFor(l, ops); behind.key != nil {
			return rpc.Outcome{}, retryDecision{queue: behind}
		}
		if behind := blockedKey(l.Locks(), ops); behind.key != nil {
			return rpc.Outcome{}, retryDecision{queue: behind}
		}
	}
	sub := rpc.Submission{Partition: call.Partition, Command: sc.command(buf, q, ops)}
	if buf.decoded, err = l.Admit(ctx, sub, buf.decoded, sc.cfg.AdmitDeadline()); err != nil {
		if !call.Repeat && malformedCommand(err) {
			return sc.refuseAlone(ctx, l, view.refusal(err, ops))
		}
		return rpc.Outcome{Err: err}, retryDecision{final: true}
	}
	stamp := l.Clock(p.ID(), time.Now())
	out := l.Submit(ctx, []rpc.Submission{sub})[0]
	sc.traceCommit(q, out)
	sc.publishHeld(q, out)
	v := decideRetry(&out, &sub, stamp)
	if !v.final && !q.nextAttempt(v.deduplicated) {
		return rpc.Outcome{Reply: spentReply()}, retryDecision{final: true}
	}
	return out, v
}

// respondRefusal returns the operations that record a refusal in the log: the checks of the handler's
// reads, then its error.
func respondRefusal(ops []space.Op, refused *rpc.HandlerError) []space.Op {
	ops = checks(ops)
	if code := rpc.SentCode(refused); code != "" {
		ops = append(ops, space.Op{Code: space.OpRespond, Value: []byte(code)})
	}
	return append(ops, space.Op{Code: space.OpRespond, Value: []byte(refused.Message), Limit: rpc.Refused})
}

// retryDecision says what to do with a call after one attempt.
type retryDecision struct {
	final  bool // the outcome is the call's answer; otherwise the attempt had no effect
	locked bool // a cross-partition transaction has locked an entry
	// met is the key of that entry, or of one that changed after it was read, if the command names it.
	met          queueKey
	metSpace     space.ID
	deduplicated bool     // the reply is the recorded one of an earlier proposal
	queue        queueKey // nothing was proposed, because calls that use the same entries are queued at this key
}

// decideRetry classifies the outcome of a command. stamp is the time on the home's clock before the command was
// proposed. If a partition has left the group meanwhile, it replaces the outcome with [rpc.ErrOtherGroup].
func decideRetry(out *rpc.Outcome, sub *rpc.Submission, stamp space.Time) retryDecision {
	if out.Err != nil || !space.Aborted(out.Reply) {
		return retryDecision{final: true}
	}
	r, err := space.DecodeReply(out.Reply)
	if err != nil || r.Failed < 0 || r.Failed >= len(r.Results) {
		return retryDecision{final: true}
	}
	v := retryDecision{deduplicated: r.Clock < stamp}
	code := r.Results[r.Failed].Code
	if code == space.CodeUnprepared {
		*out = rpc.Outcome{Err: rpc.ErrOtherGroup}
	}
	if code != space.CodeLocked && code != space.CodeConflict && code != space.CodeTrimmed {
		v.final = true
		return v
	}
	v.locked = code == space.CodeLocked
	if !v.deduplicated {
		failed := failedOp(sub, r.Failed)
		v.met, v.metSpace = keyOfOp(&failed), failed.Space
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
	sc.cfg.Pool.Go(func() {
		var err error
		ops, err = handle()
		q.finish(rpc.Outcome{Reply: []byte{}, Err: err})
	})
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
// ticks its partition and runs the handler again: the expiry counts only once it is in the log, and
// the lease may be renewed before that. A transaction needs no second run, because its command is
// stamped later than the handler's view.
func (sc *Scheduler) handle(l Leader, v *View) ([]space.Op, error) {
	ops, err := sc.attempt(v.q, v)
	if err != nil && len(v.hid) > 0 && !errors.Is(err, rpc.ErrUnavailable) {
		for _, id := range v.hid {
			if err := l.Tick(v.ctx, id); err != nil {
				return nil, err
			}
		}
		v.spans, v.q.conflicts = false, nil // an expiry is no conflict
		ops, err = sc.attempt(v.q, v)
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
	return rpc.ReceivedError(errcode.Failed, errcode.Escape(err.Error(), err))
}
