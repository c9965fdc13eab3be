package router

import (
	"context"
	"errors"
	"fmt"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/service/snapshot"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
	"github.com/spacegrid/spacegrid/internal/sys/seal"
)

// SnapshotCluster implements snapshot.Cluster with a router.
type SnapshotCluster struct {
	Router *Router
	// Ask sends a request to one member.
	Ask func(context.Context, rpc.Service, *snapshot.Request) (*snapshot.Reply, error)
}

// RemoteSnapshots returns the SnapshotCluster of a process that is no member.
func RemoteSnapshots(r *Router) SnapshotCluster {
	return SnapshotCluster{Router: r, Ask: func(ctx context.Context, svc rpc.Service, q *snapshot.Request) (*snapshot.Reply, error) {
		return rpc.AskSnapshot(ctx, svc.(*rpc.Remote), q)
	}}
}

// Level implements snapshot.Cluster.
func (c SnapshotCluster) Level() space.Level { return c.Router.State().Level }

// Table implements snapshot.Cluster.
func (c SnapshotCluster) Table() []uint32 {
	table := c.Router.State().Table
	groups := make([]uint32, len(table))
	for p, g := range table {
		groups[p] = uint32(g)
	}
	return groups
}

// PartitionOf implements snapshot.Cluster.
func (c SnapshotCluster) PartitionOf(id space.ID, key []byte) space.PartitionID {
	return c.Router.State().PartitionOf(id, key)
}

// AskLeader implements snapshot.Cluster.
func (c SnapshotCluster) AskLeader(ctx context.Context, q *snapshot.Request) (*snapshot.Reply, error) {
	ctx, cancel := Bounded(ctx)
	defer cancel()
	return Ask(ctx, c.Router, control.GroupID(q.Group), rpc.Linearizable, func(ctx context.Context, svc rpc.Service) (*snapshot.Reply, error) {
		return c.Ask(ctx, svc, q)
	})
}

// AskMember implements snapshot.Cluster.
func (c SnapshotCluster) AskMember(ctx context.Context, member string, q *snapshot.Request) (*snapshot.Reply, error) {
	ctx, cancel := Bounded(ctx)
	defer cancel()
	for wait := backoff.Min; ; wait = backoff.Next(wait) {
		var reply *snapshot.Reply
		svc, err := c.Router.Member(ctx, control.MemberID(member))
		if err == nil {
			reply, err = c.Ask(ctx, svc, q)
		}
		switch refusal, sealed := errors.AsType[*seal.Error](err); {
		case sealed && !c.Router.afterSeal(ctx, err):
			return nil, err
		case sealed && refusal.Final: // a client takes the next snapshot at the primary
			return &snapshot.Reply{Lost: refusal.Why}, nil
		case sealed && !backoff.Pause(ctx, wait):
			return nil, err
		case sealed:
		case err == nil || !rpc.Repeatable(err) || errors.Is(err, rpc.ErrRouterClosed):
			return reply, err
		case errors.Is(err, rpc.ErrOverloaded) && backoff.Pause(ctx, wait):
		case ctx.Err() != nil:
			return nil, fmt.Errorf("%w: member %s has not answered: %w", rpc.ErrUnavailable, member, context.Cause(ctx))
		default:
			if _, known := c.Router.State().Member(control.MemberID(member)); !known {
				_ = c.Router.Refresh(ctx) // it may have just joined; if this fails, so does the next snapshot
			}
			return &snapshot.Reply{Lost: fmt.Sprintf("member %s cannot serve it", member)}, nil
		}
	}
}
