package hotkey

import (
	"context"
	"errors"
	"slices"

	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
)

// A handler reads without locks while commands are applied, so it may see entries that never
// existed together. A command is safe from that, because Apply validates its checks. A refusal
// has no command, so the leader validates its read set in memory, without a log entry, and then
// confirms its leadership as for any read. If validation fails the handler is run again.

// pendingRefusal is an error that goes to the caller only if the reads behind it are still valid.
type pendingRefusal struct {
	err    error
	checks []space.Op
	since  space.Seq // the last change of the partition before the handler began
}

// ReadSet is what a handler read before it returned an error.
type ReadSet struct {
	since    space.Seq
	checks   []space.Op
	decision retryDecision // set by Validate
}

// Validate checks the reads against p and records the result. No command may be applied meanwhile.
func (r *ReadSet) Validate(p Partition) {
	switch failed, code := p.Recheck(r.since, r.checks); code {
	case space.OK:
		r.decision = retryDecision{final: true}
	case space.CodeLocked:
		r.decision = retryDecision{locked: true}
	default:
		r.decision = retryDecision{conflictKey: r.checks[failed].Key}
	}
}

// dependsOnReads reports whether an error of Config.Invoke is an answer to the call, and so may
// result from what the handler read. Other errors mean that the handler could not be run.
func dependsOnReads(err error) bool {
	_, own := errors.AsType[*rpc.HandlerError](err)
	_, refused := errors.AsType[*space.Error](err)
	return own || refused
}

// malformedCommand reports whether a command was not admitted because of what the handler put
// into it, such as a value that is too large.
func malformedCommand(err error) bool {
	return errors.Is(err, space.ErrInvalid) || errors.Is(err, space.ErrTooLarge)
}

// refuseAlone validates and confirms the refusal of a call that is in no queue.
func (sc *Scheduler) refuseAlone(ctx context.Context, l Leader, p Partition, r *pendingRefusal) (rpc.Outcome, retryDecision) {
	v := retryDecision{final: true}
	var err error
	if len(r.checks) > 0 {
		var set ReadSet
		if set, err = l.Validate(ctx, p, ReadSet{since: r.since, checks: r.checks}); err == nil {
			v = set.decision
		}
	}
	if err == nil && v.final {
		if err = l.Confirm(ctx); err == nil {
			err = r.err
		}
	}
	return rpc.Outcome{Err: err}, v
}

// deferRefusal returns the result of callBatch.serve for a refusal. It copies the checks, which are
// still in the batch's scratch buffer. A speculative refusal has read state that is not applied yet.
// It cannot be validated in memory, so its call is evicted and runs again alone.
func deferRefusal(q *queuedCall, r *pendingRefusal, speculative bool) (s executedCall, some bool) {
	if speculative {
		q.finish(rpc.Outcome{Err: errEvicted})
		return s, false
	}
	r.checks = slices.Clone(checks(r.checks))
	return executedCall{q: q, refused: r}, true
}

// validateRefusals validates the refusals of a batch, before the batch's commands change what they
// read. It returns the valid ones and the number of calls that it requeued.
func (r *callBatch) validateRefusals(refused []executedCall) (valid []executedCall, retried int) {
	if len(refused) == 0 {
		return nil, 0
	}
	sets := make([]ReadSet, len(refused))
	for i, s := range refused {
		sets[i] = ReadSet{since: s.refused.since, checks: s.refused.checks}
	}
	err := r.queue.l.ValidateAll(r.sc.ctx, r.p, sets)
	valid = refused[:0]
	for i, s := range refused {
		switch {
		case err != nil:
			s.q.finish(rpc.Outcome{Err: err})
		case sets[i].decision.final:
			valid = append(valid, s)
		case s.q.ctx.Err() != nil:
			s.q.finish(rpc.Outcome{Err: leftQueueError(s.q)})
		default:
			r.retry(s.q, sets[i].decision)
			retried++
		}
	}
	return valid, retried
}
