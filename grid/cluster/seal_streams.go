package cluster

import (
	"context"
	"net"

	"github.com/spacegrid/spacegrid/grid/internal/router"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/internal/network/wire"
	"github.com/spacegrid/spacegrid/internal/sys/seal"
)

// A watch, a view, a subscription or a worker that is connected to a replaced site would hear nothing more, and never find out why.
// So the member port ends those streams, and refuses new ones. Their clients then look for the primary.

// serveStream runs a stream until the site is replaced. A client's does not begin while another site may be the primary, since it
// may begin with the entries. Those of members do, because the backup needs them to open the gate.
func serveStream(ctx context.Context, gate *seal.Gate, stream func(context.Context) error) error {
	if refusal := gate.State().Refusal(seal.Settle); refusal != nil && !wire.Relayed(ctx) {
		return rpc.Sealed(refusal)
	}
	return router.UntilReplaced(ctx, gate, stream)
}

// closeWhenReplaced serves a connection until the site is replaced.
func closeWhenReplaced(gate *seal.Gate, serve func(net.Conn)) func(net.Conn) {
	return func(nc net.Conn) {
		defer context.AfterFunc(gate.Replaced(), func() { nc.Close() })()
		serve(nc)
	}
}

// Follow implements Service.
func (c *meteredService) Follow(ctx context.Context, req FollowRequest, send func(FollowItem) error) error {
	return serveStream(ctx, &c.n.monitor.Seal, func(ctx context.Context) error { return c.Service.Follow(ctx, req, send) })
}

// untilReplaced is the views or the channels of a member, as its port serves them.
type untilReplaced struct {
	inner rpc.Views
	gate  *seal.Gate
}

func (u untilReplaced) Call(ctx context.Context, request []byte) ([]byte, error) {
	if state := u.gate.State(); state != nil && state.Seal.Phase == seal.Replaced {
		return nil, rpc.Sealed(state.Refusal(seal.Request))
	}
	return u.inner.Call(ctx, request)
}

func (u untilReplaced) Stream(ctx context.Context, request []byte, send func([]byte) error) error {
	return serveStream(ctx, u.gate, func(ctx context.Context) error { return u.inner.Stream(ctx, request, send) })
}
