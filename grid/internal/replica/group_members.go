package replica

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

const (
	// caughtUpLag is the number of entries that a learner may lag and still count as caught up.
	// Under load, some entries are always in flight.
	caughtUpLag = 256
	// maxContactAge is the maximum age, in heartbeat timeouts, of the last reply from a replica
	// that counts as caught up.
	maxContactAge = 2
)

// ErrNotCaughtUp is returned by AddVoter for a replica that is not a caught-up learner. Nothing has
// changed; retry later.
var ErrNotCaughtUp = errors.New("replica: not a learner that has caught up")

// ErrChanging is returned for a membership change while an earlier change, or the first entry of a
// new leader, is not committed yet. Nothing has changed; retry later.
var ErrChanging = errors.New("replica: an earlier change is not agreed on yet; try again later")

// AddLearner adds a replica that receives the log but does not vote. It must be called on the
// leader, and blocks until the change is committed.
//
// For AddLearner, AddVoter and Remove, ErrIndeterminate means that the change may still take
// effect, and retrying is safe. ErrChanging means that an earlier change has to commit first.
func (g *Group) AddLearner(ctx context.Context, id ServerID) error {
	return g.change(ctx, id, g.withJoinSnapshot(id, func(r *raft.Raft) raft.Future {
		return r.AddNonvoter(id.raftID(), id.raftAddress(), 0, g.cfg.Timing.Election)
	}))
}

// AddVoter promotes a learner to voter. It fails with ErrNotCaughtUp unless the learner is
// CaughtUp. Otherwise the group might have to wait for the new voter, or be left without a leader
// if other voters fail, because a voter does not vote for members that it does not know. For the
// same reason, wait until every voter knows the new one (see GroupStatus.Members on each) before
// the next change or a planned shutdown.
func (g *Group) AddVoter(ctx context.Context, id ServerID) error {
	in := g.current.Load()
	if in.raft.State() != raft.Leader {
		return in.notLeader()
	}
	if !g.CaughtUp(id) && !slices.Contains(in.voters(), id.raftID()) {
		return fmt.Errorf("%w: %v", ErrNotCaughtUp, id)
	}
	return g.change(ctx, id, g.withJoinSnapshot(id, func(r *raft.Raft) raft.Future {
		change := r.AddVoter(id.raftID(), id.raftAddress(), 0, g.cfg.Timing.Election)
		g.barrierAfterChange(r)
		return change
	}))
}

// barrierAfterChange appends a barrier after a membership change that raft has accepted, and waits
// until it is committed.
//
// This works around a race in raft, which sends the entry that promotes a voter before it starts
// counting that voter's acknowledgements. An acknowledgement that arrives first is lost, because
// raft does not resend an acknowledged entry. If the quorum needs that voter, for example because
// another voter is down, the change stays uncommitted until another entry follows. Commands cannot
// be relied on for that: there may be no writes, and an entry in flight is stuck along with the
// change and blocks all later commands.
func (g *Group) barrierAfterChange(r *raft.Raft) {
	for {
		err := r.Barrier(g.cfg.Timing.Election).Error()
		if !errors.Is(err, raft.ErrLeadershipTransferInProgress) && !errors.Is(err, raft.ErrEnqueueTimeout) {
			// Either the barrier and the change are committed, or another leader decides both.
			return
		}
		time.Sleep(retryPause) // the transfer may fail and leave this replica the leader
	}
}

// Remove removes a replica from the group. A leader that removes itself steps down. The removed
// replica is not notified; its owner must close it.
func (g *Group) Remove(ctx context.Context, id ServerID) error {
	err := g.change(ctx, id, func(r *raft.Raft) raft.Future {
		return r.RemoveServer(id.raftID(), 0, g.cfg.Timing.Election)
	})
	if err == nil {
		g.acks.forget(id.raftID())
	}
	return err
}

func (g *Group) change(ctx context.Context, id ServerID, start func(*raft.Raft) raft.Future) error {
	if err := id.validate(); err != nil {
		return err
	}
	in := g.current.Load()
	answered, err := g.await(ctx, in, start)
	switch {
	case !answered, errors.Is(err, errJoinSnapshot):
		return err
	case errors.Is(err, raft.ErrEnqueueTimeout) && in.raft.State() == raft.Leader:
		return fmt.Errorf("%w: %v", ErrChanging, id)
	}
	return in.outcome(err)
}

// Transfer transfers the leadership to a voter, which then campaigns. It blocks until this replica
// has stepped down. During the transfer, commands fail with a NotLeaderError.
//
// The transfer fails if the voter cannot catch up within Timing.Election, and this replica remains
// the leader. Further transfers to that voter then fail immediately until it accepts entries again.
func (g *Group) Transfer(ctx context.Context, to ServerID) error {
	in := g.current.Load()
	// A failed transfer leaves a request in the one-slot queue of raft's replication goroutine. The
	// next transfer would block on that queue until the voter is back, and all commands would be
	// rejected meanwhile.
	term := in.raft.CurrentTerm()
	if failed, _ := in.trans.stalled.Load(to.raftID()); failed == term && in.leadsIn(term) {
		return fmt.Errorf("replica: transfer to %v: it has taken no entries since the last one failed", to)
	}
	answered, err := g.await(ctx, in, func(r *raft.Raft) raft.Future {
		transfer := r.LeadershipTransferToServer(to.raftID(), to.raftAddress())
		if err := transfer.Error(); err != nil && !errors.Is(err, raft.ErrLeadershipTransferInProgress) {
			in.trans.stalled.Store(to.raftID(), term)
		}
		return transfer
	})
	switch {
	case !answered || err == nil:
		return err
	case errors.Is(err, raft.ErrNotLeader):
		return in.notLeader()
	}
	return fmt.Errorf("replica: transfer to %v: %w", to, err)
}

// Snapshot takes a snapshot of the state machine and truncates the log, on this replica only. It
// does nothing if nothing has been applied.
func (g *Group) Snapshot(ctx context.Context) error {
	ended, err := g.await(ctx, g.current.Load(), func(r *raft.Raft) raft.Future {
		return resolvedFuture{g.snapshot(r, func() bool { return true })}
	})
	switch {
	case !ended:
		return err
	case err == nil, errors.Is(err, raft.ErrNothingNewToSnapshot):
		return nil
	}
	return fmt.Errorf("replica: snapshot: %w", err)
}

// await starts a raft operation and waits for its future. If answered is true, err is raft's
// result. Otherwise err is the error to return to the caller.
func (g *Group) await(ctx context.Context, in *instance, start func(*raft.Raft) raft.Future) (answered bool, err error) {
	if !in.acquire() {
		return false, g.stoppedError()
	}
	select {
	case err := <-in.goFuture(start):
		return true, err
	case <-ctx.Done():
		return false, indeterminate(ctx.Err())
	}
}

// stoppedError returns the error for an operation on a stopped instance.
func (g *Group) stoppedError() error {
	select {
	case <-g.stop:
		return ErrGroupClosed
	default:
		return &NotLeaderError{}
	}
}

// CaughtUp reports whether a replica has nearly the whole log: it has replied within the last two
// heartbeat timeouts, lagged by at most a few requests, and has the latest membership change. Only
// the leader tracks this; other replicas return false.
func (g *Group) CaughtUp(id ServerID) bool {
	in := g.current.Load()
	if in.raft.State() != raft.Leader {
		return false
	}
	c, ok := in.trans.contact(id.raftID())
	return ok && !g.RolledBack(id) && c.lag <= caughtUpLag && c.last >= g.machine.configured.Load() && time.Since(c.at) <= maxContactAge*g.cfg.Timing.Heartbeat
}
