package hotkey

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
)

// followerRuns is how often a follower runs a handler for one call. The first run may read a stale replica, which the
// reply to its command brings up to date. If the second fails too, the entry is contended.
const followerRuns = 2

// Follower is a replica that does not lead. Its clocks are estimates.
type Follower interface {
	Replica
	// CatchUp waits until the replica has what its member's commands have been told is committed. It returns
	// false if the replica lags.
	CatchUp(ctx context.Context) bool
	// Submit sends a command to the leader, and waits for its outcome.
	Submit(ctx context.Context, sub rpc.Submission) rpc.Outcome
}

// InvokeOnFollower runs a handler on a replica that may be stale, and has the leader validate and commit the result,
// which may be a refusal. It returns [rpc.ErrLeaderOnly] if the call has had no effect and needs the leader: at a
// contended entry, and for an archived entry or any failure. So followers have no queues. It returns [rpc.ErrOtherGroup]
// if the call searches single partitions or uses another group, from space.LevelGroups on.
func (sc *Scheduler) InvokeOnFollower(ctx context.Context, f Follower, call *rpc.Invocation) ([]byte, error) {
	q := sc.newCall(ctx, call)
	q.answer = make(chan rpc.Outcome, 1)
	defer q.trace.End()
	for ; q.attempt < followerRuns; q.attempt++ {
		command, err := sc.runOnFollower(f, q)
		if err != nil {
			return nil, err
		}
		sub := rpc.Submission{Partition: call.Partition, Command: command}
		out := f.Submit(q.ctx, sub)
		sc.traceCommit(q, out)
		sc.publishHeld(q, out)
		switch v := decideRetry(&out, &sub, 0); {
		case errors.Is(out.Err, rpc.ErrIndeterminate):
			return nil, out.Err
		case out.Err != nil:
			return nil, rpc.ErrLeaderOnly
		case v.final:
			return out.Reply, nil
		case v.locked:
			q.countConflict()
			return nil, rpc.ErrLeaderOnly
		}
		q.countConflict()
	}
	return nil, rpc.ErrLeaderOnly
}

// runOnFollower runs the handler once, and returns the command that commits its response or its refusal.
func (sc *Scheduler) runOnFollower(f Follower, q *queuedCall) ([]byte, error) {
	// Most calls use entries that have not changed lately, so a replica that lags still gets a first run. Otherwise
	// a CPU quota, which makes followers lag, would send all calls to the leader when it is busiest.
	current, home := f.CatchUp(q.ctx), f.Partition(q.call.Partition)
	if home == nil || !current && q.attempt > 0 {
		return nil, rpc.ErrLeaderOnly
	}
	view := sc.newView(readsOf(f, home.Level()), home, q, time.Now())
	buf := commandBuffers.Get().(*commandBuffer)
	view.scratch = buf.run[:0]
	ops, err := sc.runDetached(q, func() ([]space.Op, error) { return sc.attempt(q, view) })
	if abandoned, ok := errors.AsType[abandonedError](err); ok {
		return nil, abandoned.error
	}
	if refused, own := errors.AsType[*rpc.HandlerError](err); own {
		ops, err = respondRefusal(ops, refused), nil
	}
	if errors.Is(err, rpc.ErrOtherGroup) && home.Level() >= space.LevelGroups {
		return nil, rpc.ErrOtherGroup
	}
	if err != nil {
		return nil, rpc.ErrLeaderOnly
	}
	defer buf.release() // only now is the handler known to have returned
	return sc.command(buf, q, ops), nil
}

// leaderOnlyReads fails the reads that a follower cannot make, which discards the run.
type leaderOnlyReads struct {
	Replica
	err error
}

var errLeaderOnlyRead = fmt.Errorf("%w: this read needs the leader", rpc.ErrUnavailable)

// readsOf returns what a run on a follower reads. From space.LevelGroups on, its member can ask the leader instead.
func readsOf(f Follower, level space.Level) leaderOnlyReads {
	if level >= space.LevelGroups {
		return leaderOnlyReads{f, rpc.ErrOtherGroup}
	}
	return leaderOnlyReads{f, errLeaderOnlyRead}
}

func (r leaderOnlyReads) ReadArchived(context.Context, Partition, space.ID, []byte) (rpc.Found, error) {
	return rpc.Found{}, r.err
}

func (r leaderOnlyReads) FindJob(context.Context, Partition, space.ID, []byte) (rpc.FoundJob, error) {
	return rpc.FoundJob{}, r.err
}

func (r leaderOnlyReads) EnsureDefined(context.Context, Partition, space.ID) error { return r.err }

func (r leaderOnlyReads) Match(context.Context, space.PartitionID, rpc.Match, rpc.Matched) (rpc.Matched, bool, error) {
	return rpc.Matched{}, false, r.err
}

func (r leaderOnlyReads) Rank(context.Context, rpc.Match) (rpc.Matched, error) {
	return rpc.Matched{}, r.err
}
