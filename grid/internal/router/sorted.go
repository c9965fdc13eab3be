package router

import (
	"cmp"
	"context"
	"fmt"
	"sync"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
)

// matchSorted is a scatter-gather top-k: it asks all groups concurrently for their first entries, and
// keeps the first of those. The answer has Seqs only if all members have sent theirs.
func (r *Router) matchSorted(ctx context.Context, level rpc.Level, q rpc.Match) (rpc.Matched, error) {
	ranking, err := space.NewRanking(*q.Sort)
	if err != nil {
		return rpc.Matched{}, err
	}
	var mu sync.Mutex // guards ranking, seqs, code and err
	code, seqs := space.OK, make(map[space.PartitionID]space.Seq, len(q.Partitions))
	eachGroup(r, q.Partitions, func(p space.PartitionID) space.PartitionID { return p }, func(g control.GroupID, of []space.PartitionID) {
		for part := q; len(of) > 0; {
			part.Partitions = of
			m, failed := r.askSorted(ctx, g, level, part)
			mu.Lock()
			for i := range m.Entries {
				ranking.Add(m.Entries[i])
			}
			for i, seq := range m.Seqs[:min(len(m.Seqs), len(of))] {
				seqs[of[i]] = seq
			}
			code, err = cmp.Or(code, m.Code), cmp.Or(err, failed)
			mu.Unlock()
			if failed != nil || m.Code != space.OK {
				return
			}
			of = of[m.Done:]
		}
	})
	if err != nil || code != space.OK {
		return rpc.Matched{Code: code}, err
	}
	all := rpc.Matched{Entries: ranking.Entries(), Done: len(q.Partitions)}
	for i := 0; len(seqs) == len(q.Partitions) && i < len(q.Partitions); i++ {
		all.Seqs = append(all.Seqs, seqs[q.Partitions[i]])
	}
	return all, nil
}

// askSorted sends one request. While partitions move, the answer may cover only the leading ones.
func (r *Router) askSorted(ctx context.Context, g control.GroupID, level rpc.Level, q rpc.Match) (rpc.Matched, error) {
	m, err := Ask(ctx, r, g, level, func(ctx context.Context, svc rpc.Service) (rpc.Matched, error) { return svc.Match(ctx, g, level, q) })
	switch {
	case err != nil:
		return rpc.Matched{}, err
	case level == rpc.Local && m.Code == space.CodeNoSpace: // as in Read
		return r.askSorted(ctx, g, rpc.Linearizable, q)
	case m.Code == space.OK && (m.Done < 1 || m.Done > len(q.Partitions)):
		return rpc.Matched{}, fmt.Errorf("cluster: a member answered for %d of %d partitions", m.Done, len(q.Partitions))
	}
	return m, nil
}
