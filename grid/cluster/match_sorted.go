package cluster

import (
	"context"

	"github.com/spacegrid/spacegrid/grid/space"
)

// matchSorted answers a Match that has a Sort.
func (h *groupReplica) matchSorted(ctx context.Context, l *leadership, q *Match) (Matched, error) {
	m, err := h.rankUnexpired(ctx, l, q)
	if err != nil {
		return Matched{}, err
	}
	return m, h.confirm(ctx, l)
}

// rankUnexpired is rank. If l is not nil and a result has expired by the leader's clock, it commits the expiry as
// match does, once for each partition, and searches again.
func (h *groupReplica) rankUnexpired(ctx context.Context, l *leadership, q *Match) (Matched, error) {
	state := h.n.Cluster.State()
	ticked := map[space.PartitionID]bool{}
	for {
		m, err := h.rank(ctx, q)
		if err != nil {
			return Matched{}, err
		}
		before := len(ticked)
		for i := 0; l != nil && i < len(m.Entries); i++ {
			e := &m.Entries[i]
			if id := state.PartitionOf(q.Space, e.Key); e.Deadline != space.Never && !ticked[id] && h.FSM.Partition(id) != nil && past(e, l.Now(id)) {
				ticked[id] = true
				if err := l.Tick(ctx, id); err != nil {
					return Matched{}, err
				}
			}
		}
		if len(ticked) == before {
			return m, nil
		}
	}
}

// rank adds all partitions of q to one ranking. Commands are applied between two partitions.
func (h *groupReplica) rank(ctx context.Context, q *Match) (Matched, error) {
	ranking, err := space.NewRanking(*q.Sort)
	if err != nil {
		return Matched{}, err
	}
	pacer := newSearchPacer(h.n.monitor.Admission, q)
	defer pacer.slice.End()
	seqs := make([]space.Seq, 0, len(q.Partitions))
	for _, id := range q.Partitions {
		if err := pacer.step(ctx); err != nil {
			return Matched{}, err
		}
		code, gone := space.OK, false
		err := h.Raft.Inspect(ctx, func() {
			switch p := h.FSM.Partition(id); {
			case p == nil:
				gone = true
			case q.Whole && p.ArchivesSpace(q.Space):
				code = space.CodeArchived
			default:
				code, seqs = p.Rank(ranking, q.Space, q.Template, q.Predicate, q.AllowScan), append(seqs, p.Changelog().Last())
			}
		})
		switch {
		case err != nil:
			return Matched{}, h.Closing(err)
		case gone:
			return Matched{}, &NotLeaderError{Group: h.ID}
		case code != space.OK:
			return Matched{Code: code}, nil
		}
	}
	return Matched{Entries: ranking.Entries(), Done: len(q.Partitions), Seqs: seqs}, nil
}
