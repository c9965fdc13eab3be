package hotkey

import (
	"cmp"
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
	err   error
	reads ReadSet
}

// ReadSet is what a handler read before it returned an error.
type ReadSet struct {
	home   Partition
	checks []space.Op // sorted by partition
	// since and sinceOthers are those of the View.
	since       space.Seq
	sinceOthers map[space.PartitionID]space.Seq
	decision    retryDecision // set by Validate
}

// refusal returns the refusal of the view's run, with a copy of the checks among ops. It overwrites ops.
func (v *View) refusal(err error, ops []space.Op) *pendingRefusal {
	reads := ReadSet{home: v.p, checks: slices.Clone(checks(ops)), since: v.since, sinceOthers: v.sinceOthers}
	slices.SortStableFunc(reads.checks, func(a, b space.Op) int { return cmp.Compare(a.Home, b.Home) })
	return &pendingRefusal{err, reads}
}

// Validate checks the reads of all partitions against one state of the replica, and records the result. No command may
// be applied meanwhile. It returns false if the home has left the replica.
func (r *ReadSet) Validate(replica Replica) bool {
	if replica.Partition(r.home.ID()) != r.home {
		return false
	}
	r.decision = retryDecision{final: true}
	for rest := r.checks; len(rest) > 0 && r.decision.final; {
		n := 1
		for n < len(rest) && rest[n].Home == rest[0].Home {
			n++
		}
		r.decision, rest = r.validateIn(replica.Partition(rest[0].Home), rest[:n]), rest[n:]
	}
	return true
}

// validateIn validates the checks of one partition, which is nil if it has left.
func (r *ReadSet) validateIn(p Partition, checks []space.Op) retryDecision {
	if p == nil {
		return retryDecision{}
	}
	since := r.since
	if p != r.home {
		since = r.sinceOthers[p.ID()] // without one, all of the changelog counts
	}
	if len(checks) == 1 && (len(r.checks) > 1 || p != r.home) {
		// Recheck accepts a single read at any version, which is right only for the only read of a run.
		checks = []space.Op{checks[0], checks[0]}
	}
	switch failed, code := p.Recheck(since, checks); code {
	case space.OK:
		return retryDecision{final: true}
	case space.CodeLocked:
		return retryDecision{locked: true}
	default:
		return retryDecision{met: keyOfOp(&checks[failed])}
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
func (sc *Scheduler) refuseAlone(ctx context.Context, l Leader, r *pendingRefusal) (rpc.Outcome, retryDecision) {
	v := retryDecision{final: true}
	var err error
	if len(r.reads.checks) > 0 {
		sets := []ReadSet{r.reads}
		if err = l.Validate(ctx, sets); err == nil {
			v = sets[0].decision
		}
	}
	if err == nil && v.final {
		if err = l.Confirm(ctx); err == nil {
			err = r.err
		}
	}
	return rpc.Outcome{Err: err}, v
}

// deferRefusal returns the result of callBatch.serve for a refusal. A speculative refusal has read
// state that is not applied yet. It cannot be validated in memory, so its call is evicted and runs again alone.
func deferRefusal(q *queuedCall, r *pendingRefusal, speculative bool) (s executedCall, some bool) {
	if speculative {
		q.finish(rpc.Outcome{Err: errEvicted})
		return s, false
	}
	return executedCall{q: q, refused: r}, true
}

// validateRefusals validates the refusals of a batch, before the batch's commands change what they
// read. It returns the valid ones and the number of calls that it has passed to retry.
func (sc *Scheduler) validateRefusals(l Leader, refused []executedCall, retry retryFunc) (valid []executedCall, retried int) {
	if len(refused) == 0 {
		return nil, 0
	}
	sets := make([]ReadSet, len(refused))
	for i, s := range refused {
		sets[i] = s.refused.reads
	}
	err := l.Validate(sc.ctx, sets)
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
			retry(s.q, sets[i].decision)
			retried++
		}
	}
	return valid, retried
}
