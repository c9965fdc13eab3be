package guard

import (
	"cmp"
	"context"

	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/internal/network/access"
)

// Scatter takes the right to call the unit, as InvokeOnce does.
func (g *Guard) Scatter(ctx context.Context, call rpc.Invocation) (answer []byte, err error) {
	c, isUser := g.callerOf(ctx)
	if !isUser {
		return g.router.Scatter(ctx, call)
	}
	refused, cut := c.while(ctx, func() error { return c.Check(access.Need{Right: access.Call, Name: call.Unit}) }, func(ctx context.Context) {
		answer, err = g.router.Scatter(access.With(ctx, nil), call)
	})
	return answer, cmp.Or(refused, cut, err)
}
