package cluster

import (
	"context"

	"github.com/spacegrid/spacegrid/grid/internal/router"
	"github.com/spacegrid/spacegrid/grid/space"
)

// A transaction validates its reads at the commit, so a member answers them from its own replica, without a lock or a
// request. A stale result costs a retry. Commit notices keep that rare: see replica.Group.CatchUp.

// readSpeculative answers the reads of a transaction from this member's replicas. It returns those that the leaders
// have to answer.
func (n *localNode) readSpeculative(ctx context.Context, lookups []*Lookup) (rest []*Lookup) {
	if n.refuseSealed() != nil {
		return lookups
	}
	state := n.Cluster.State()
	var current *groupReplica // the last one that has caught up
	for _, l := range lookups {
		h := n.replicaOf(state.Table[l.Partition])
		if h != nil && h != current && (h.serving() != nil || state.Level >= space.LevelOnePhase && h.Raft.CatchUp(ctx)) {
			current = h
		}
		if h == nil || h != current || !h.readUnconfirmed(&l.Get, &l.Found) {
			l.Found, rest = Found{}, append(rest, l)
			continue
		}
		l.Err = nil
		if h.serving() == nil {
			router.MarkFromFollower(l)
		}
		n.monitor.Usage.Read(l.Space, l.Key)
		n.capacity.Evictor.NoteRead(h.ID, &l.Get, &l.Found)
	}
	return rest
}

// readUnconfirmed reads from a replica that may be stale, and reports whether found is usable.
func (h *groupReplica) readUnconfirmed(get *Get, found *Found) bool {
	return h.readReplica(get, found, func(deadline space.Time) bool {
		if l := h.serving(); l != nil {
			return deadline <= l.Now(get.Partition)
		}
		now, known := router.EstimateClock(h.n.router, get.Partition)
		return !known || deadline <= now
	})
}

// commitNotices implements rpc.CommitNotices with a member's replicas.
type commitNotices struct{ n *localNode }

func (c commitNotices) Wanted(g GroupID) bool {
	return c.n.replicaOf(g) != nil && c.n.Cluster.State().Level >= space.LevelOnePhase
}

func (c commitNotices) Append(dst []byte, g GroupID) []byte {
	if h := c.n.replicaOf(g); h != nil {
		return h.Raft.AppendCommitNotice(dst)
	}
	return dst
}

func (c commitNotices) Note(g GroupID, notice []byte) {
	if h := c.n.replicaOf(g); h != nil {
		h.Raft.NoteCommit(notice)
	}
}
