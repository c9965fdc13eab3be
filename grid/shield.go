package grid

import (
	"context"
	"slices"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/internal/router"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/service/hosting"
)

// In a worker, the transactions and writes of requests and jobs pass its admission control, as calls of handlers do.

// transactShielded is transact, as one call of the shield if that applies.
func (g *Grid) transactShielded(ctx context.Context, options hosting.Options, f func(*gridSource) error) error {
	if !router.Shields(ctx, g.unguarded) {
		return g.transact(ctx, options, f)
	}
	ctx, cancel := router.Bounded(ctx)
	defer cancel()
	return router.Shielded(ctx, g.unguarded, func(ctx context.Context) error { return g.transact(ctx, options, f) })
}

// sendShielded is send, as one call of the shield if that applies. A refusal is the outcome of all requests.
func (o *batchOutbox) sendShielded(ctx context.Context, b *Batch) {
	if len(o.rounds) == 0 || !router.Shields(ctx, b.g.unguarded) || slices.ContainsFunc(o.rounds[0], endsWork) {
		o.send(ctx, b)
		return
	}
	sent := false
	refusal := router.Shielded(ctx, b.g.unguarded, func(ctx context.Context) error {
		sent = true
		o.send(ctx, b)
		if i := slices.IndexFunc(o.rounds[0], func(c *cluster.Call) bool { return c.Err != nil }); i >= 0 {
			return o.rounds[0][i].Err
		}
		return nil
	})
	if sent {
		return
	}
	for _, c := range slices.Concat(o.rounds...) {
		c.Err = refusal
	}
	for _, l := range o.lookups {
		l.Err = refusal
	}
}

// endsWork reports whether a call ends or extends work that others wait for.
func endsWork(c *cluster.Call) bool {
	return slices.ContainsFunc(c.Ops, func(o space.Op) bool {
		return o.Code == space.OpAck || o.Code == space.OpNack || o.Code == space.OpExtend || o.Code == space.OpRenew || o.Code == space.OpCancel
	})
}
