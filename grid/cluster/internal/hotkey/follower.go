package hotkey

import (
	"context"
	"errors"
	"fmt"

	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
)

// followerRuns is how often a follower runs a handler for one call. The first run may read a stale replica, which the
// reply to its command brings up to date. If the second fails too, the entry is contended.
const followerRuns = 2

// Follower is a replica that does not lead, and runs one call.
type Follower struct {
	Partition Partition
	// Clock estimates the time on the partition's clock.
	Clock func(context.Context) (space.Time, error)
	// CatchUp waits until the replica has what its member's commands have been told is committed. It returns
	// false if the replica lags.
	CatchUp func(context.Context) bool
	// Submit sends a command to the leader, and waits for its outcome.
	Submit func(context.Context, rpc.Submission) rpc.Outcome
}

// InvokeOnFollower runs a handler on a replica that may be stale, and has the leader validate and commit the result,
// which may be a refusal. It returns [rpc.ErrLeaderOnly] if the call has had no effect and needs the leader: at a
// contended entry, and for a search, an archived entry or any failure. So followers have no queues.
func (sc *Scheduler) InvokeOnFollower(ctx context.Context, f Follower, call *rpc.Invocation) ([]byte, error) {
	q := sc.newCall(ctx, call)
	q.answer = make(chan rpc.Outcome, 1)
	defer q.trace.End()
	for ; q.attempt < followerRuns; q.attempt++ {
		ops, err := sc.runOnFollower(f, q)
		if err != nil {
			return nil, err
		}
		c := q.command(ops)
		out := f.Submit(q.ctx, rpc.Submission{Partition: call.Partition, Command: c.Append(nil)})
		sc.traceCommit(q, out)
		sc.publishHeld(q, out)
		switch v := decideRetry(out, nil, 0); {
		case errors.Is(out.Err, rpc.ErrIndeterminate):
			return nil, out.Err
		case out.Err != nil, v.locked:
			return nil, rpc.ErrLeaderOnly
		case v.final:
			return out.Reply, nil
		}
	}
	return nil, rpc.ErrLeaderOnly
}

// runOnFollower runs the handler once, and returns the operations that commit its response or its refusal.
func (sc *Scheduler) runOnFollower(f Follower, q *queuedCall) ([]space.Op, error) {
	// Most calls use entries that have not changed lately, so a replica that lags still gets a first run. Otherwise
	// a CPU quota, which makes followers lag, would send all calls to the leader when it is busiest.
	now, err := f.Clock(q.ctx)
	if err != nil || !f.CatchUp(q.ctx) && q.attempt > 0 {
		return nil, rpc.ErrLeaderOnly
	}
	ops, err := sc.runDetached(q, func() ([]space.Op, error) {
		return sc.attempt(q, &View{ctx: q.ctx, sc: sc, l: leaderOnlyReads{}, q: q, p: f.Partition, now: now})
	})
	if abandoned, ok := errors.AsType[abandonedError](err); ok {
		return nil, abandoned.error
	}
	if refused, own := errors.AsType[*rpc.HandlerError](err); own {
		return respondRefusal(ops, refused), nil
	}
	if err != nil {
		return nil, rpc.ErrLeaderOnly
	}
	return ops, nil
}

// leaderOnlyReads fails the reads that a follower cannot make, which discards the run.
type leaderOnlyReads struct{}

var errLeaderOnlyRead = fmt.Errorf("%w: this read needs the leader", rpc.ErrUnavailable)

func (leaderOnlyReads) ReadArchived(context.Context, Partition, space.ID, []byte) (rpc.Found, error) {
	return rpc.Found{}, errLeaderOnlyRead
}

func (leaderOnlyReads) FindJob(context.Context, Partition, space.ID, []byte) (rpc.FoundJob, error) {
	return rpc.FoundJob{}, errLeaderOnlyRead
}

func (leaderOnlyReads) EnsureDefined(context.Context, Partition, space.ID) error {
	return errLeaderOnlyRead
}

func (leaderOnlyReads) Match(context.Context, space.PartitionID, rpc.Match, rpc.Matched) (rpc.Matched, bool, error) {
	return rpc.Matched{}, false, errLeaderOnlyRead
}
