package cluster

import (
	"context"
	"errors"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/group"
	"github.com/spacegrid/spacegrid/grid/cluster/internal/hotkey"
	"github.com/spacegrid/spacegrid/grid/internal/router"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
)

// invokeOnFollower runs a call that a router has sent to this member to take load off the leader: see
// router.followerCalls. It returns rpc.ErrLeaderOnly if the call has had no effect, and must go to the leader.
func (n *localNode) invokeOnFollower(ctx context.Context, g GroupID, call *Invocation) ([]byte, error) {
	if _, _, err := n.leading(g); err == nil {
		return n.invokeOnLeader(ctx, g, call)
	}
	handlers := n.ext.across
	if handlers == nil || !handlers.Hosts(call) || call.Repeat || len(call.Scatter) > 0 {
		return nil, rpc.ErrLeaderOnly
	}
	if h := n.replicaOf(g); h != nil {
		if reply, err := h.invokeOnReplica(ctx, call); !errors.Is(err, rpc.ErrOtherGroup) {
			return reply, err
		}
	}
	return handlers.InvokeRouted(withTrace(ctx, call), call, &n.handlers)
}

// invokeOnReplica runs a call on a follower's memory. It returns rpc.ErrOtherGroup if the call has had no effect, and needs
// more than that.
func (h *groupReplica) invokeOnReplica(ctx context.Context, call *Invocation) ([]byte, error) {
	n, p := h.n, h.FSM.Partition(call.Partition)
	if _, _, led := h.Raft.Leader(); p == nil || !led {
		return nil, rpc.ErrLeaderOnly
	}
	now, err := n.router.Clock(ctx, call.Partition)
	switch {
	case err != nil:
		return nil, rpc.ErrLeaderOnly
	case !n.inTransact(p, call):
		return h.hotKeys.InvokeOnFollower(ctx, hotKeyFollower{h}, call)
	case p.Level() < space.LevelGroups:
		return n.invokeAcross(withTrace(ctx, call), n.ext.across.TryAcross, now, p, call)
	}
	return nil, rpc.ErrOtherGroup
}

// passesOn reports whether this member should spread a call, because its caller is of an earlier release and does not.
func (n *localNode) passesOn(g GroupID, call *Invocation) bool {
	if rpc.Placed(call) || call.Repeat || len(call.Scatter) > 0 || n.Cluster.State().Level < space.LevelGroups {
		return false
	}
	_, _, err := n.leading(g)
	return err == nil && n.ext.across != nil && n.runsLong(call)
}

// runsLong reports whether the handler of a call is worth passing on. An Invoker that does not time its runs counts as long.
func (n *localNode) runsLong(call *Invocation) bool {
	return n.ext.across == nil || n.ext.across.RunsLong(call)
}

// hotKeyFollower implements [hotkey.Follower].
type hotKeyFollower struct{ h *groupReplica }

func (f hotKeyFollower) Partition(id space.PartitionID) hotkey.Partition {
	return f.h.partitionForCalls(id)
}

// Clock returns 0 for a clock that the router does not know. No entry has expired then, and the leader decides.
func (f hotKeyFollower) Clock(id space.PartitionID, _ time.Time) space.Time {
	if now, known := router.EstimateClock(f.h.n.router, id); known {
		return now
	}
	return 0
}

func (f hotKeyFollower) SearchGroup(ctx context.Context, p hotkey.Partition, q rpc.GroupSearch) (rpc.GroupMatches, bool) {
	return f.h.searchGroup(ctx, p.(*group.Hosted), &q)
}

func (f hotKeyFollower) CatchUp(ctx context.Context) bool { return f.h.Raft.CatchUp(ctx) }

func (f hotKeyFollower) Submit(ctx context.Context, sub Submission) Outcome {
	return router.SubmitFor(ctx, f.h.n.router, f.h.ID, sub)
}
