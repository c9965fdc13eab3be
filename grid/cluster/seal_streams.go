package cluster

import (
	"context"
	"net"

	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/internal/sys/seal"
)

// A watch, a view, a subscription or a worker that is connected to a replaced site would hear nothing more, and never find out why.
// So the member port ends those streams, and refuses new ones. Their clients then look for the primary.

// replacement tells the streams of a member that its site has been replaced.
type replacement struct {
	ended context.Context
	end   context.CancelCauseFunc
}

// note ends the streams if a state says so.
func (r *replacement) note(state *seal.State) {
	if state != nil && state.Seal.Phase == seal.Replaced {
		r.end(rpc.Sealed(state.Refusal(seal.Request)))
	}
}

// serve runs a stream until the site is replaced, and then returns the refusal.
func (r *replacement) serve(ctx context.Context, stream func(context.Context) error) error {
	if r.ended.Err() != nil {
		return context.Cause(r.ended)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(r.ended, cancel)()
	if err := stream(ctx); r.ended.Err() == nil {
		return err
	}
	return context.Cause(r.ended)
}

// serveConn is serve for a whole connection.
func (r *replacement) serveConn(serve func(net.Conn)) func(net.Conn) {
	return func(nc net.Conn) {
		defer context.AfterFunc(r.ended, func() { nc.Close() })()
		serve(nc)
	}
}

// Follow implements Service.
func (c *meteredService) Follow(ctx context.Context, req FollowRequest, send func(FollowItem) error) error {
	return c.n.replacement.serve(ctx, func(ctx context.Context) error { return c.Service.Follow(ctx, req, send) })
}

// untilReplaced is the views or the channels of a member, as its port serves them.
type untilReplaced struct {
	inner       rpc.Views
	replacement *replacement
}

func (u untilReplaced) Call(ctx context.Context, request []byte) ([]byte, error) {
	if err := context.Cause(u.replacement.ended); err != nil {
		return nil, err
	}
	return u.inner.Call(ctx, request)
}

func (u untilReplaced) Stream(ctx context.Context, request []byte, send func([]byte) error) error {
	return u.replacement.serve(ctx, func(ctx context.Context) error { return u.inner.Stream(ctx, request, send) })
}
