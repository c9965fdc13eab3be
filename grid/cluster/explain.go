package cluster

import (
	"context"

	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
)

func (n *localNode) Explain(ctx context.Context, g GroupID, q Match) (Explained, error) {
	if err := n.refuseSealed(); err != nil {
		return Explained{}, err
	}
	h := n.replicaOf(g)
	if h == nil {
		return Explained{}, &NotLeaderError{Group: g}
	}
	l := h.serving()
	if l == nil {
		return Explained{}, h.NotLeader()
	}
	var all Explained
	for _, id := range q.Partitions {
		p := h.FSM.Partition(id)
		if p == nil {
			return Explained{}, &NotLeaderError{Group: g}
		}
		if err := h.ensureDefined(ctx, l, p, q.Space); err != nil {
			return Explained{}, err
		}
		var one Explained
		gone := false
		err := h.Raft.Inspect(ctx, func() {
			p := h.FSM.Partition(id)
			if p == nil {
				gone = true
				return
			}
			one.Explanation, one.Code = p.Explain(q.Space, q.Template, q.Predicate, q.Limit, q.AllowScan)
			for _, b := range p.Status().Building {
				if b.Space == q.Space {
					one.Building = append(one.Building, b)
				}
			}
		})
		if err != nil {
			return Explained{}, h.Closing(err)
		}
		if gone {
			return Explained{}, &NotLeaderError{Group: g}
		}
		if rpc.MergeExplained(&all, one); all.Code != space.OK {
			break
		}
	}
	return all, nil
}
