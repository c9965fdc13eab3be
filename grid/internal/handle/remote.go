package handle

import (
	"context"
	"errors"

	"github.com/spacegrid/spacegrid/grid/internal/router"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
)

// Remote is the router of a remote handle. It pins the handle to its cluster before the
// first claim, transaction or versioned write is sent: tokens and versions repeat in another
// cluster, where they would match entries that the caller has never seen.
type Remote struct {
	*router.Router
	// LoggedIn says that the grid is secured.
	LoggedIn bool

	topology  *router.RemoteTopology
	refresher definitionRefresher
	refusals  refusalFetcher
}

// KeepCurrent makes the handle track altered definitions from here on, as a member does.
func (r *Remote) KeepCurrent() { r.refresher.begin(r.Router) }

// Close closes all connections, and fails the requests that are under way.
func (r *Remote) Close() error {
	r.refresher.close()
	return errors.Join(r.Router.Close(), r.topology.Close())
}

func (r *Remote) pinFor(ops ...space.Op) {
	for i := range ops {
		o := &ops[i]
		if o.Match != 0 || o.Token != (space.Token{}) || o.Code == space.OpClaim || o.Code == space.OpClaimMatch {
			r.topology.Pin()
			return
		}
	}
}

// Do pins the handle if an operation has a version or a token.
func (r *Remote) Do(ctx context.Context, calls []*router.Call) {
	for _, c := range calls {
		r.pinFor(c.Ops...)
	}
	r.Router.Do(ctx, calls)
}

// Wait pins the handle if an operation has a version or a token.
func (r *Remote) Wait(ctx context.Context, c *router.Call) {
	r.pinFor(c.Ops...)
	r.Router.Wait(ctx, c)
}

// WaitAny pins the handle if an operation has a version or a token.
func (r *Remote) WaitAny(ctx context.Context, op space.Op) (space.Reply, error) {
	r.pinFor(op)
	return r.Router.WaitAny(ctx, op)
}

// Transact pins the handle.
func (r *Remote) Transact(ctx context.Context, parts []*router.TxnPart) error {
	r.topology.Pin()
	return r.Router.Transact(ctx, parts)
}

// ReadSettled pins the handle.
func (r *Remote) ReadSettled(ctx context.Context, get rpc.Get) (rpc.Found, error) {
	r.topology.Pin()
	return r.Router.ReadSettled(ctx, get)
}

// Agree fails at once when the grid has been replaced; the router would retry until its timeout.
func (r *Remote) Agree(ctx context.Context) error {
	if err := r.topology.Agree(ctx); err == nil || errors.Is(err, rpc.ErrRouterClosed) {
		return err
	}
	return r.Router.Agree(ctx)
}
