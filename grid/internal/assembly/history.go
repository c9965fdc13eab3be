package assembly

import (
	"context"
	"encoding/json"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/service/changescan"
)

// searchChanges answers a changescan.Query, for the user of ctx.
func (s *sinks) searchChanges(ctx context.Context, request []byte) ([]byte, error) {
	var q changescan.Query
	if err := json.Unmarshal(request, &q); err != nil {
		return nil, &space.Error{Code: space.CodeInvalid, Detail: "a search of the changelog does not read: " + err.Error()}
	}
	node := s.node.Load()
	if node == nil {
		return nil, cluster.ErrUnavailable
	}
	state, all := node.Router().State(), []changescan.Found{}
	for _, p := range q.Partitions[:min(len(q.Partitions), len(state.Table))] {
		s.mu.Lock()
		src := s.mu.led[p]
		s.mu.Unlock()
		if src == nil {
			continue
		}
		watermarks := map[string]space.Seq{}
		for _, r := range state.Readers {
			if r.Sink == 0 {
				continue
			}
			if seq, err := node.Watermark(ctx, p, r.Sink); err == nil {
				watermarks[r.Name] = seq
			}
		}
		found, err := searchable(p, src, state, access.From(ctx)).Search(ctx, &q)
		if err != nil {
			return nil, err
		}
		found.Watermarks = watermarks
		all = append(all, found)
	}
	return json.Marshal(all)
}

func searchable(p space.PartitionID, src cluster.StoreSource, state *cluster.State, who *access.Who) *changescan.Log {
	clock, hasClock := src.(interface{ TimeOf(*space.Change) time.Time })
	return &changescan.Log{
		Partition: p, Read: src.Read,
		Extent: func() (space.Seq, uint64) {
			d := src.Describe()
			return d.Last, d.Kept
		},
		Time: func(c *space.Change) (at time.Time) {
			if hasClock {
				at = clock.TimeOf(c)
			}
			return at
		},
		Definition: func(id space.ID) *space.Definition {
			if def, ok := state.SpaceByID(id); ok && who.May(access.Need{Right: access.Read, Name: def.Name}) == nil {
				return def
			}
			return nil
		},
	}
}
