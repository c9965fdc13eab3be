package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/router"
	"github.com/spacegrid/spacegrid/grid/cluster/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/backoff"
	"github.com/spacegrid/spacegrid/internal/snapshot"
)

// NewSnapshots returns the snapshot client of a handle that uses r. n is the member in its process, or
// nil. It is exported for package grid.
func NewSnapshots(r *Router, n *Node) *snapshot.Client {
	return &snapshot.Client{Cluster: snapshotCluster{r, n}, Unavailable: ErrUnavailable}
}

// snapshotCluster implements snapshot.Cluster with a router. On a member of a secured grid, it checks
// the rights of the context's user.
type snapshotCluster struct {
	r *Router
	n *Node // nil: a remote handle
}

func (c snapshotCluster) Level() space.Level { return c.r.State().Level }

func (c snapshotCluster) Table() []uint32 {
	table := c.r.State().Table
	groups := make([]uint32, len(table))
	for p, g := range table {
		groups[p] = uint32(g)
	}
	return groups
}

func (c snapshotCluster) AskLeader(ctx context.Context, q *snapshot.Request) (*snapshot.Reply, error) {
	ctx, cancel := router.Bounded(ctx)
	defer cancel()
	return router.Ask(ctx, c.r, GroupID(q.Group), Linearizable, func(ctx context.Context, svc Service) (*snapshot.Reply, error) {
		return c.ask(ctx, svc, q)
	})
}

func (c snapshotCluster) AskMember(ctx context.Context, member string, q *snapshot.Request) (*snapshot.Reply, error) {
	ctx, cancel := router.Bounded(ctx)
	defer cancel()
	for wait := backoff.Min; ; wait = backoff.Next(wait) {
		var reply *snapshot.Reply
		svc, err := c.r.Member(ctx, MemberID(member))
		if err == nil {
			reply, err = c.ask(ctx, svc, q)
		}
		switch {
		case err == nil || !rpc.Repeatable(err) || errors.Is(err, ErrRouterClosed):
			return reply, err
		case errors.Is(err, ErrOverloaded) && backoff.Pause(ctx, wait):
		case ctx.Err() != nil:
			return nil, fmt.Errorf("%w: member %s has not answered: %w", ErrUnavailable, member, context.Cause(ctx))
		default:
			if _, known := c.r.State().Member(MemberID(member)); !known {
				_ = c.r.Refresh(ctx) // it may have just joined; if this fails, so does the next snapshot
			}
			return &snapshot.Reply{Lost: fmt.Sprintf("member %s cannot serve it", member)}, nil
		}
	}
}

func (c snapshotCluster) ask(ctx context.Context, svc Service, q *snapshot.Request) (*snapshot.Reply, error) {
	ask := func(q *snapshot.Request) (*snapshot.Reply, error) {
		if remote, ok := svc.(*Remote); ok {
			return rpc.AskSnapshot(ctx, remote, q)
		}
		return c.n.cuts.answer(ctx, q)
	}
	if c.n != nil && c.n.Guard() != nil {
		return c.n.Guard().Snapshot(ctx, q, ask)
	}
	return ask(q)
}

// Snapshot implements rpc.Snapshotter. It counts one step of a query or of an aggregation.
func (c *meteredService) Snapshot(ctx context.Context, q *snapshot.Request) (*snapshot.Reply, error) {
	began := time.Now()
	reply, err := c.n.cuts.answer(ctx, q)
	if q.Op == snapshot.OpScan {
		op, result := "query", err
		if q.Spec != nil {
			op = "aggregate"
		}
		if err == nil && reply.Lost != "" {
			result = ErrUnavailable
		}
		c.one(ctx, op, began, space.OK, result)
	}
	return reply, err
}

// snapshotServer is a member's side of snapshots. It coordinates the cuts while the member leads
// group 1, pauses the groups that the member leads (snapshot_cut.go), and serves reads of their
// captures (snapshot_read.go).
type snapshotServer struct {
	n           *Node
	coordinator *snapshot.Coordinator
	pauses      pauseTable
	registry    snapshot.Registry[*capture]
}

func newSnapshotServer(n *Node) *snapshotServer {
	return &snapshotServer{n: n, coordinator: snapshot.NewCoordinator(snapshotCluster{n.router, n})}
}

func (s *snapshotServer) answer(ctx context.Context, q *snapshot.Request) (*snapshot.Reply, error) {
	switch q.Op {
	case snapshot.OpTake:
		return s.take(ctx, q)
	case snapshot.OpProbe:
		return s.probe(ctx, q)
	case snapshot.OpPause:
		return s.pause(ctx, q)
	case snapshot.OpResume:
		return s.resume(ctx, q)
	case snapshot.OpAbort:
		s.pauses.abort(q.Cut)
		s.registry.Abort(q.Cut)
		return &snapshot.Reply{}, nil
	case snapshot.OpRelease:
		s.registry.Release(q.Tickets...)
		return &snapshot.Reply{}, nil
	case snapshot.OpRenew, snapshot.OpDescribe, snapshot.OpGet, snapshot.OpScan:
		return s.read(ctx, q)
	}
	return nil, &space.Error{Code: space.CodeInvalid, Detail: fmt.Sprintf("unknown request %d about a snapshot", q.Op)}
}
