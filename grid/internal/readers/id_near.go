package readers

import (
	"context"
	"strconv"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/internal/handle"
	"github.com/spacegrid/spacegrid/grid/space"
)

// A transaction prefers ids whose entries fall into its own group. A member runs mostly the calls of one group, so it would have
// no use for the rest of a block. Instead the first member sorts its block by group, and the others get blocks for one group from it.

// nearPatience is how long a request waits for such a block before it takes any id.
const nearPatience = 250 * time.Millisecond

// groupOf returns the group that a request prefers, or 0.
func groupOf(state *cluster.State, q *handle.IDRequest) cluster.GroupID {
	if q.Near == nil || int(*q.Near) >= len(state.Table) || len(state.Groups) < 2 {
		return 0
	}
	return state.Table[*q.Near]
}

// takeNear answers a request from this member's block for the group that it prefers. It returns nil if it cannot.
func (m *Manager) takeNear(ctx context.Context, from idSource, q *handle.IDRequest) []int64 {
	from.group = groupOf(m.router.State(), q)
	if from.group == 0 || q.Block {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, nearPatience)
	defer cancel()
	ids, _ := m.ids.take(ctx, from, &idWish{count: q.Count}, func(ctx context.Context, n int) ([]int64, error) { // the caller finds the cause
		return handle.AskForIDs(ctx, m.router, "", handle.IDRequest{
			Do: DoIDs, Space: q.Space, Count: min(n, handle.MaxIDsPerRequest), Near: q.Near, Block: true,
		})
	})
	return ids
}

// wishOf returns what a request takes from the block that has ids of all groups.
func wishOf(state *cluster.State, q *handle.IDRequest) *idWish {
	w := &idWish{count: q.Count}
	if group := groupOf(state, q); group != 0 && q.Block {
		var key []byte
		w.odds, w.fits = len(state.Groups), func(id int64) bool {
			key = strconv.AppendInt(key[:0], id, 10)
			return state.Table[space.PartitionOf(key, len(state.Table))] == group
		}
	}
	return w
}
