package grid

import (
	"context"
	"errors"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
)

// remoteRoutes is the router of a remote handle. It pins the handle to its cluster before the
// first claim, transaction or versioned write is sent: tokens and versions repeat in another
// cluster, where they would match entries that the caller has never seen.
type remoteRoutes struct {
	*cluster.Router
	topology *cluster.RemoteTopology
}

var _ routes = remoteRoutes{}

func (r remoteRoutes) pinFor(ops ...space.Op) {
	for i := range ops {
		o := &ops[i]
		if o.Match != 0 || o.Token != (space.Token{}) || o.Code == space.OpClaim || o.Code == space.OpClaimMatch {
			r.topology.Pin()
			return
		}
	}
}

func (r remoteRoutes) Do(ctx context.Context, calls []*cluster.Call) {
	for _, c := range calls {
		r.pinFor(c.Ops...)
	}
	r.Router.Do(ctx, calls)
}

func (r remoteRoutes) Wait(ctx context.Context, c *cluster.Call) {
	r.pinFor(c.Ops...)
	r.Router.Wait(ctx, c)
}

func (r remoteRoutes) WaitAny(ctx context.Context, op space.Op) (space.Reply, error) {
	r.pinFor(op)
	return r.Router.WaitAny(ctx, op)
}

func (r remoteRoutes) Transact(ctx context.Context, parts []*cluster.TxnPart) error {
	r.topology.Pin()
	return r.Router.Transact(ctx, parts)
}

func (r remoteRoutes) ReadSettled(ctx context.Context, get cluster.Get) (cluster.Found, error) {
	r.topology.Pin()
	return r.Router.ReadSettled(ctx, get)
}

// Agree fails at once when the grid has been replaced; the router would retry until its timeout.
func (r remoteRoutes) Agree(ctx context.Context) error {
	if err := r.topology.Agree(ctx); err == nil || errors.Is(err, ErrClosed) {
		return err
	}
	return r.Router.Agree(ctx)
}
