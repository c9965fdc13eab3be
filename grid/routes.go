package grid

import (
	"context"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/aggregate"
)

// routes is the interface to the partitions. It is a *cluster.Router, the handle.Remote of a remote
// handle or, on a member of a secured grid, the guard that checks the rights of the context's user.
//
//nolint:interfacebloat // all that this package asks of a router
type routes interface {
	State() *cluster.State
	Groups() [][]space.PartitionID
	Ready(context.Context) error
	Agree(context.Context) error
	Refresh(context.Context) error
	Clock(context.Context, space.PartitionID) (space.Time, error)

	Do(context.Context, []*cluster.Call)
	Wait(context.Context, *cluster.Call)
	WaitAny(context.Context, space.Op) (space.Reply, error)
	Transact(context.Context, []*cluster.TxnPart) error
	TxnStatus(context.Context, cluster.TxnRef) (bool, error)
	Invoke(ctx context.Context, unit, handler string, p space.PartitionID, key, body []byte) (space.Reply, error)
	InvokeOnce(ctx context.Context, id, unit, handler string, p space.PartitionID, key, body []byte) (space.Reply, error)
	Scatter(context.Context, cluster.Invocation) ([]byte, error)

	Read(context.Context, cluster.Level, []*cluster.Lookup)
	ReadSettled(context.Context, cluster.Get) (cluster.Found, error)
	Match(context.Context, cluster.Level, cluster.Match) (cluster.Matched, error)
	Browse(context.Context, cluster.Level, cluster.Browse) (cluster.Browsed, error)
	Aggregate(context.Context, cluster.Level, cluster.Aggregate) (*aggregate.Partial, error)
	Explain(context.Context, cluster.Match) (cluster.Explained, error)
	Follow(context.Context, cluster.FollowRequest, func(cluster.FollowItem) error) error

	Control(context.Context, cluster.Command) (cluster.Reply, error)
	Member(context.Context, cluster.MemberID) (cluster.Service, error)
}
