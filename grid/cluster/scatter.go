package cluster

import (
	"context"
	"sync/atomic"

	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/tracing"
	"github.com/spacegrid/spacegrid/internal/service/scatter"
)

// scatter answers an Invocation that is a request of a scatter. As for any linearizable read, the
// quorum check comes after the partitions have been read.
func (h *groupReplica) scatter(ctx context.Context, l *leadership, call *Invocation) ([]byte, error) {
	runner := h.n.ext.scatter
	if runner == nil {
		return nil, ErrUnknownHandler
	}
	q, err := scatter.ParseRequest(call.Scatter)
	if err != nil {
		return nil, rpc.Malformed(err)
	}
	ctx = withTrace(ctx, call)
	traced := tracing.NewCall(ctx, call.Unit, call.Handler, string(h.n.ID))
	defer traced.End()
	catalog := &scatterCatalog{ctx: ctx, n: h.n}
	answer, err := runner.RunScatter(traced.BeginAttempt(ctx), call.Unit, call.Handler, call.Body, &q, func(ctx context.Context, id space.PartitionID) (*scatter.Snapshot, error) {
		return h.scatterSnapshot(ctx, l, id, catalog)
	})
	traced.EndAttempt(rpc.ErrorType(err))
	// A refusal may rest on stale data too.
	if stale := h.confirm(ctx, l); stale != nil {
		return nil, stale
	}
	if unsure := catalog.unsure.Load(); unsure != nil {
		return nil, *unsure
	}
	if err != nil {
		return nil, err
	}
	return answer.Append(nil), nil
}

// scatterSnapshot cuts a partition between two commands. It returns nil if the partition has left the
// group. Leases and claims that are due on the leader's clock are expired first, through the log.
func (h *groupReplica) scatterSnapshot(ctx context.Context, l *leadership, id space.PartitionID, catalog scatter.Catalog) (s *scatter.Snapshot, err error) {
	if err := h.awaitMatches(ctx, []space.PartitionID{id}, 0, nil, nil); err != nil {
		if h.FSM.Partition(id) == nil {
			err = nil
		}
		return nil, err
	}
	spaces, due := h.n.Cluster.State().Spaces, false
	cut := func() {
		p := h.FSM.Partition(id)
		if p == nil {
			return
		}
		next := p.NextDeadline()
		if due = !due && next != space.Never && next <= l.Now(id); !due {
			s = scatter.Take(p.Partition, catalog, spaces)
		}
	}
	if err = h.Inspect(ctx, cut); err == nil && due {
		if err = l.Tick(ctx, id); err == nil {
			err = h.Inspect(ctx, cut)
		}
	}
	if err != nil {
		return nil, err
	}
	return s, nil
}

// scatterCatalog implements scatter.Catalog with the control state.
type scatterCatalog struct {
	ctx context.Context
	n   *localNode
	// unsure says why a space that was not found may exist after all. It replaces the answer.
	unsure atomic.Pointer[error]
}

func (c *scatterCatalog) Partitions() int { return len(c.n.Cluster.State().Table) }

func (c *scatterCatalog) Definition(name string) *space.Definition {
	if def, ok := c.n.Cluster.State().Space(name); ok {
		return def
	}
	err := c.n.Refresh(c.ctx) // the state may be stale
	if def, ok := c.n.Cluster.State().Space(name); ok {
		return def
	}
	if err != nil {
		c.unsure.Store(new(rpc.UnsureOfSpace(name, err)))
	}
	return nil
}

func (c *scatterCatalog) Dropped(id space.ID) bool {
	s := c.n.Cluster.State()
	_, exists := s.SpaceByID(id)
	return !exists && id <= s.LastSpace
}
