package cluster

import (
	"context"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/router"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/service/snapshot"
)

// NewSnapshots returns the snapshot client of a handle that uses r. n is the member in its process, or
// nil. It is exported for package grid.
func NewSnapshots(r *Router, n *Node) *snapshot.Client {
	return &snapshot.Client{Cluster: snapshotCluster(r, localOf(n)), Unavailable: ErrUnavailable}
}

// snapshotCluster returns the snapshot.Cluster of a router. n is the member in its process, or nil.
func snapshotCluster(r *Router, n *localNode) router.SnapshotCluster {
	if n == nil {
		return router.RemoteSnapshots(r)
	}
	return router.SnapshotCluster{Router: r, Ask: n.askSnapshot}
}

// askSnapshot sends a request to a member. In a secured grid, it checks the rights of the context's user.
func (n *localNode) askSnapshot(ctx context.Context, svc Service, q *snapshot.Request) (*snapshot.Reply, error) {
	ask := func(q *snapshot.Request) (*snapshot.Reply, error) {
		if remote, ok := svc.(*Remote); ok {
			return rpc.AskSnapshot(ctx, remote, q)
		}
		return n.answerSnapshot(ctx, q)
	}
	if n.Guard() != nil {
		return n.Guard().Snapshot(ctx, q, ask)
	}
	return ask(q)
}

// Snapshot implements rpc.Snapshotter. It counts one step of a query or of an aggregation.
func (c *meteredService) Snapshot(ctx context.Context, q *snapshot.Request) (*snapshot.Reply, error) {
	began := time.Now()
	reply, err := c.n.answerSnapshot(ctx, q)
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
