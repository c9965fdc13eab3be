package cluster

import (
	"context"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/group"
	"github.com/spacegrid/spacegrid/grid/cluster/internal/hotkey"
	"github.com/spacegrid/spacegrid/grid/internal/router"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
)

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
