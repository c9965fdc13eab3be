package hotkey

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/callroute"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/service/errcode"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

// Invoke runs a handler until its transaction commits on the state that it read, and returns the
// reply of that command. Each run proposes another attempt of the same command, and at most one
// attempt takes effect.
//
// route is one of callroute.InGroup, and meter that of the call's handler. After a conflict the call waits in the queue of
// the contended key. Invoke blocks until the call is answered, ctx ends or the leadership ends. It
// fails with [rpc.ErrLineFull] if the queue is full. If ctx ends after the command was proposed, the
// error says that the outcome is unknown. It fails with [rpc.ErrOtherGroup], and without effect, if the handler uses a
// partition that the group does not have.
func (sc *Scheduler) Invoke(ctx context.Context, l Leader, p Partition, call *rpc.Invocation, route callroute.Route, meter *callroute.Meter) ([]byte, error) {
	q := sc.newCall(ctx, call)
	q.answer, q.meter = make(chan rpc.Outcome, 1), meter
	defer q.trace.End()
	if route == callroute.Alone {
		return sc.runCall(l, p, q, false)
	}
	sc.enter(l, q, route)
	reply, err := sc.awaitAnswer(q)
	if !mustRunAlone(err) {
		return reply, err
	}
	return sc.runCall(l, p, q, errors.Is(err, errEvicted))
}

// Enqueue is the non-blocking form of [Scheduler.Invoke], for the routes Lane and Queue. It calls answer at most once,
// possibly before it returns.
func (sc *Scheduler) Enqueue(ctx context.Context, l Leader, p Partition, call *rpc.Invocation, route callroute.Route, meter *callroute.Meter, answer func(rpc.Outcome)) {
	q := sc.newCall(ctx, call)
	q.meter = meter
	q.callback = func(out rpc.Outcome) {
		if !mustRunAlone(out.Err) {
			q.trace.End()
			answer(out)
			return
		}
		evicted := errors.Is(out.Err, errEvicted)
		go func() {
			ctx, cancel := rpc.UntilExpiry(q.ctx, call)
			defer cancel()
			alone := &queuedCall{ctx: ctx, call: call, number: q.number, attempt: q.attempt, trace: q.trace, conflicts: q.conflicts, answer: make(chan rpc.Outcome, 1)}
			reply, err := sc.runCall(l, p, alone, evicted)
			q.trace.End()
			answer(rpc.Outcome{Reply: reply, Err: err})
		}()
	}
	sc.enter(l, q, route)
}

// HasQueue reports whether the routing key of a call has a queue.
func (sc *Scheduler) HasQueue(l Leader, call *rpc.Invocation) bool {
	return sc.exists(l, queueKey{call.Partition, call.Key})
}

func (sc *Scheduler) enter(l Leader, q *queuedCall, route callroute.Route) {
	if route == callroute.Lane {
		sc.lanes.add(l, q)
		return
	}
	sc.joinOrFail(l, q.routingKey(), q)
}

func mustRunAlone(err error) bool {
	return err != nil && (errors.Is(err, errEvicted) || errors.Is(err, errLeftLane))
}

// runCall runs a call alone, and in the queue of a key at which it loses, until it is answered. passed means that a queue has
// evicted the call.
func (sc *Scheduler) runCall(l Leader, p Partition, q *queuedCall, passed bool) ([]byte, error) {
	for ; ; passed = true {
		reply, behind, err := sc.invokeAlone(l, p, q, passed)
		if behind.key == nil {
			return reply, err
		}
		sc.joinOrFail(l, behind, q)
		reply, err = sc.awaitAnswer(q)
		if !errors.Is(err, errEvicted) {
			return reply, err
		}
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
			return nil, q.contendedKey(v), nil
		}
	}
}

// runAlone runs the handler once and proposes its command. The outcome is valid only if the decision
// is final.
func (sc *Scheduler) runAlone(l Leader, p Partition, q *queuedCall, passed bool) (rpc.Outcome, retryDecision) {
	view := sc.newView(l, p, q, time.Now())
	buf := commandBuffers.Get().(*commandBuffer)
	view.scratch = buf.run[:0]
	ops, err := sc.runDetached(q, func() ([]space.Op, error) { return sc.handle(l, view) })
	if abandoned, ok := errors.AsType[abandonedError](err); ok {
		return rpc.Outcome{Err: abandoned.error}, retryDecision{final: true}
	}
	if err == nil { // otherwise the handler may still be running
		defer buf.release()
	}

	s, behind, err := sc.encodeRun(l, view, buf, ops, err, !passed)
	switch {
	case err != nil:
		return rpc.Outcome{Err: err}, retryDecision{final: true}
	case behind.key != nil:
		return rpc.Outcome{}, retryDecision{queue: behind}
	case s.refused != nil:
		return sc.refuseAlone(q.ctx, l, s.refused)
	}

	stamp := l.Clock(p.ID(), time.Now())
	out := l.Submit(q.ctx, []rpc.Submission{s.sub})[0]
	sc.traceCommit(q, out)
	sc.publishHeld(q, out)
	v := decideRetry(&out, &s.sub, stamp)
	if !v.final && !q.nextAttempt(v.deduplicated) {
		return rpc.Outcome{Reply: spentReply()}, retryDecision{final: true}
	}
	return out, v
}

// encodeRun turns the results of a run on the applied state into an admitted command, or into a refusal that is still to be
// validated. If mayQueue is set and others wait for the run's entries, it returns the key to queue at instead. An error is the
// call's answer.
//
// A refusal needs no command the first time a call is sent; see pendingRefusal. On a retry, an
// earlier attempt may have taken effect, and the handler may refuse because it sees that effect. The
// refusal is then proposed like a transaction, so that the deduplication record of the earlier
// attempt wins if there is one.
func (sc *Scheduler) encodeRun(l Leader, view *View, buf *commandBuffer, ops []space.Op, failure error, mayQueue bool) (s executedCall, behind queueKey, err error) {
	q := view.q
	if failure != nil {
		handler, own := errors.AsType[*rpc.HandlerError](failure)
		switch {
		case !q.call.Repeat && dependsOnReads(failure):
			return executedCall{q: q, refused: view.refusal(failure, ops)}, behind, nil
		case !own:
			return s, behind, failure
		}
		ops = respondRefusal(ops, handler)
	}

	if mayQueue {
		if behind = sc.queueKeyFor(l, ops); behind.key == nil {
			behind = blockedKey(l.Locks(), ops)
		}
		if behind.key != nil {
			return s, behind, nil
		}
	}

	sub := rpc.Submission{Partition: q.call.Partition, Command: sc.command(buf, q, ops)}
	buf.decoded, err = l.Admit(q.ctx, sub, buf.decoded, sc.cfg.AdmitDeadline())
	if err != nil && !q.call.Repeat && malformedCommand(err) {
		return executedCall{q: q, refused: view.refusal(err, ops)}, behind, nil
	}
	return executedCall{q: q, sub: sub}, behind, err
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
	search       queueKey // stands for the search that has a new match, if that is why the call has lost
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
		if failed.Code == space.OpCheckMatch && code == space.CodeConflict {
			v.search = keyOfSearch(&failed)
		}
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
