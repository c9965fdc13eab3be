package cluster

import (
	"context"
	"errors"

	"github.com/spacegrid/spacegrid/grid/internal/replica"
)

// dismissStale removes a replica that has lost acknowledged log entries because its member's disk was
// rolled back. As for a diverged replica, a new one is created on the same member and votes once it
// has caught up.
//
// This comes before other membership changes, because a stale replica's acknowledgments do not count:
// two replicas of which one is stale can commit nothing but its removal. If the table cannot be
// updated because the control group has no quorum, the same replica is added again as a learner and
// catches up normally. That is safe too; any other loss on its disk is left for the verifier to find.
func (lp *leaderLoop) dismissStale(ctx context.Context, members map[replica.ServerID]bool) (done bool, err error) {
	for id := range members {
		if id == lp.Self || !lp.Raft.RolledBack(id) {
			continue
		}
		mended := lp.verifier.replaceReplica(ctx, id)
		return true, errors.Join(mended, lp.Raft.Remove(ctx, id))
	}
	return false, nil
}
