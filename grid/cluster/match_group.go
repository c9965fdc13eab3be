package cluster

import (
	"context"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/group"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

// searchGroup answers a search through an index of the group that p is in, and returns false if it cannot. The replica may be
// stale, and ahead of its log.
func (h *groupReplica) searchGroup(ctx context.Context, p *group.Hosted, q *rpc.GroupSearch) (m rpc.GroupMatches, ok bool) {
	if len(h.FSM.All()) != q.Partitions {
		return m, false
	}
	err := h.Raft.Inspect(ctx, func() {
		if h.FSM.Partition(p.ID()) == p {
			m.Entries, m.Index, ok = private.Space.SearchGroup(p.Partition, q.Partitions, q.Space, q.Template, q.Predicate, q.Hidden)
		}
	})
	return m, ok && err == nil
}

// matchInGroup answers a transaction's Match with searchGroup, if it asks for that. The commit validates the result, so this
// needs neither the read barrier nor a quorum check. It returns false if the partitions must be searched one by one.
func (h *groupReplica) matchInGroup(ctx context.Context, l *leadership, q *Match) (Matched, bool) {
	search, asked := rpc.GroupSearchOf(q)
	if !asked || l == nil || len(q.Partitions) == 0 {
		return Matched{}, false
	}
	p := h.FSM.Partition(q.Partitions[0])
	if p == nil {
		return Matched{}, false
	}
	m, ok := h.searchGroup(ctx, p, &search)
	state, size := h.n.Cluster.State(), 0
	for i := 0; ok && i < len(m.Entries); i++ {
		e := &m.Entries[i]
		size += len(e.Key) + len(e.Value)
		ok = size <= group.MaxFoundBytes && !past(e, l.Now(state.PartitionOf(q.Space, e.Key))) // match commits an expiry first
	}
	if !ok || h.Logged(ctx) != nil {
		return Matched{}, false
	}
	h.n.monitor.Usage.Read(q.Space, nil)
	return rpc.MatchedInGroup(&search, m), true
}
