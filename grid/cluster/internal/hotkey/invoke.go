package hotkey

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/backoff"
)

// invoke runs a handler until its transaction is applied over what it has read,
// and returns the reply of that command. Every run proposes another attempt of
// one command, of which only one ever takes effect.
//
// It runs at once, unless others wait for the entry that the call is routed by. When it
// has met another call it waits in line behind it: see lines.
func (sc *Scheduler) Invoke(ctx context.Context, l Leader, p Partition, call *rpc.Invocation) ([]byte, error) {
	q := sc.newCall(ctx, call)
	behind := call.Key
	if !sc.exists(l, p.ID(), behind) {
		behind = nil
	}
	return sc.runCall(l, p, q, behind, false)
}

// enqueueCall is invoke without a goroutine that waits, for a call that finds a line: see rpc.Usher.
func (sc *Scheduler) Enqueue(ctx context.Context, l Leader, call *rpc.Invocation, answer func(rpc.Outcome)) bool {
	p := l.Partition(call.Partition)
	if p == nil || !sc.exists(l, p.ID(), call.Key) {
		return false
	}
	q := &queuedCall{ctx: ctx, call: call, number: sc.arrivals.Add(1)}
	q.callback = func(out rpc.Outcome) {
		if !errors.Is(out.Err, errEvicted) {
			answer(out)
			return
		}
		alone := &queuedCall{ctx: ctx, call: call, number: q.number, attempt: q.attempt, answer: make(chan rpc.Outcome, 1)}
		go func() {
			reply, err := sc.runCall(l, p, alone, nil, true)
			answer(rpc.Outcome{Reply: reply, Err: err})
		}()
	}
	if err := sc.join(l, p.ID(), call.Key, q); err != nil {
		q.finish(rpc.Outcome{Err: err})
	}
	return true
}

// runCall lets a call stand in line behind a key, or without one runs it alone, until it has its answer.
// passed says that a line has gone on without it.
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

// invokeAlone runs a call by itself. If it meets another one it returns the key to wait
// behind, but if its line has passed it over it tries again until its time is up.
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
		case !v.locked && !passed:
			if len(v.conflictKey) == 0 || q.searches.Load() {
				// What a search finds is another entry each time.
				v.conflictKey = q.call.Key
			}
			return nil, v.conflictKey, nil
		}
	}
}

// runAlone runs the handler and proposes its command. The outcome counts if the aftermath is final.
//
// A refusal on the call's first sending needs no command: see pendingRefusal. But when an
// earlier sending may have taken effect, the handler sees that effect and may refuse because of
// it. Then the refusal is proposed like a transaction, and the earlier answer wins if there is one.
func (sc *Scheduler) runAlone(l Leader, p Partition, q *queuedCall, passed bool) (rpc.Outcome, retryDecision) {
	ctx, call, since := q.ctx, q.call, p.Changelog().Last()
	ops, err := sc.handleAsync(l, p, q)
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
	v := decideRetry(out, sub.Command, stamp)
	if !v.final && !q.nextAttempt(v.deduplicated) {
		return rpc.Outcome{Reply: spentReply()}, retryDecision{final: true}
	}
	return out, v
}

// respondRefusal returns what says in the log that a handler refuses, over what it has read.
func respondRefusal(ops []space.Op, refused *rpc.HandlerError) []space.Op {
	ops = checks(ops)
	if refused.Code != "" {
		ops = append(ops, space.Op{Code: space.OpRespond, Value: []byte(refused.Code)})
	}
	return append(ops, space.Op{Code: space.OpRespond, Value: []byte(refused.Message), Limit: rpc.Refused})
}

// retryDecision is what an outcome means for a call.
type retryDecision struct {
	final        bool   // it is the call's answer; otherwise the command had no effect
	locked       bool   // a transaction over several partitions holds an entry
	conflictKey  []byte // the key of an entry that has changed since it was read
	deduplicated bool   // the answer is that of an earlier proposal
	queue        []byte // nothing was proposed, because calls that use the same entries are queued at this key
}

// decideRetry looks at what became of a command that was proposed at a time of the partition's clock.
func decideRetry(out rpc.Outcome, command []byte, stamp space.Time) retryDecision {
	if out.Err != nil || !space.Aborted(out.Reply) {
		return retryDecision{final: true}
	}
	r, err := space.DecodeReply(out.Reply)
	if err != nil || r.Failed < 0 || r.Failed >= len(r.Results) {
		return retryDecision{final: true}
	}
	v := retryDecision{deduplicated: r.Clock < stamp}
	switch r.Results[r.Failed].Code {
	case space.CodeLocked:
		v.locked = true
	case space.CodeConflict, space.CodeTrimmed:
		var c space.Command
		if !v.deduplicated && space.DecodeCommand(&c, command) == nil && r.Failed < len(c.Ops) {
			v.conflictKey = c.Ops[r.Failed].Key
		}
	default:
		v.final = true
	}
	return v
}

// spentReply is the answer to a call that has run out of attempts. Its last one has closed
// its identity for good; whoever has sent it goes on with another.
func spentReply() []byte {
	r := space.Reply{Code: space.CodeForgotten, Failed: -1}
	return r.Append(nil)
}

// handleAsync is handle on another goroutine: a handler that does not return keeps neither
// its caller nor the member from going on.
func (sc *Scheduler) handleAsync(l Leader, p Partition, q *queuedCall) ([]space.Op, error) {
	var ops []space.Op
	go func() {
		var err error
		ops, err = sc.handle(l, p, q)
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

// abandonedError holds the answer to a call whose handler still runs.
type abandonedError struct{ error }

// handle runs the handler once, or twice: a refusal because of what was hidden
// from the handler counts only when the log says so too, and the entry may have
// had its lease renewed on the way there. A transaction needs no such care: it
// is stamped later than the handler's view.
func (sc *Scheduler) handle(l Leader, p Partition, q *queuedCall) ([]space.Op, error) {
	ctx, call := q.ctx, q.call
	v := &View{ctx: ctx, sc: sc, l: l, q: q, p: p, now: l.Clock(p.ID(), time.Now())}
	ops, err := sc.cfg.Invoke(ctx, call, v)
	if err != nil && v.hid.Load() && !errors.Is(err, rpc.ErrUnavailable) {
		if err := l.Tick(ctx, p.ID()); err != nil {
			return nil, err
		}
		ops, err = sc.cfg.Invoke(ctx, call, v)
	}
	if err != nil {
		return ops, refusal(err)
	}
	return ops, nil
}

// checks keeps the operations that say what a transaction depends on.
func checks(ops []space.Op) []space.Op {
	return slices.DeleteFunc(ops, func(o space.Op) bool {
		return o.Code != space.OpCheck && o.Code != space.OpCheckValue && o.Code != space.OpCheckMatch
	})
}

// lockWait is how long a handler waits for a transaction over several partitions
// that has locked an entry, before it is run again.
const lockWait = 20 * time.Millisecond

// refusal turns an error of an Invoker into one of a Service.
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
