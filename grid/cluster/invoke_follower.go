package cluster

import (
	"context"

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
	h := n.replicaOf(g)
	handlers := n.ext.across
	if h == nil || handlers == nil || !handlers.Hosts(call) || call.Repeat || len(call.Scatter) > 0 {
		return nil, rpc.ErrLeaderOnly
	}
	p := h.FSM.Partition(call.Partition)
	if _, _, led := h.Raft.Leader(); p == nil || !led {
		return nil, rpc.ErrLeaderOnly
	}
	clock := func(ctx context.Context) (space.Time, error) { return n.router.Clock(ctx, call.Partition) }
	if !handlers.Across(call) {
		submit := func(ctx context.Context, sub Submission) Outcome { return router.SubmitFor(ctx, n.router, g, sub) }
		return h.hotKeys.InvokeOnFollower(ctx, hotkey.Follower{Partition: p, Clock: clock, CatchUp: h.Raft.CatchUp, Submit: submit}, call)
	}
	now, err := clock(ctx)
	if err != nil {
		return nil, rpc.ErrLeaderOnly
	}
	return invokeAcross(withTrace(ctx, call), handlers.TryAcross, now, p, call)
}
