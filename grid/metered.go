package grid

import (
	"context"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/aggregate"
	"github.com/spacegrid/spacegrid/internal/service/hosting"
	"github.com/spacegrid/spacegrid/internal/status/meter"
)

// meteredRoutes decorates the routes of a member to count the requests of application code in its
// process. Blocking requests are left out, because they are mostly the polls of idle workers.
type meteredRoutes struct {
	routes
	calls *meter.EmbeddedCalls
}

// sampleCall decides whether a request is counted. The context is examined only for the few that the
// sampler picks.
func sampleCall(ctx context.Context, calls *meter.EmbeddedCalls) meter.Call {
	if weight := calls.Weight(); weight > 0 && hosting.Embedded(ctx) {
		return calls.Begin(weight)
	}
	return meter.Call{}
}

// countDirect counts a batch that has run entirely on the single-member fast path.
func (b *Batch) countDirect(call *meter.Call) {
	if !call.Sampled() || len(b.outbox.lookups)+len(b.outbox.rounds) > 0 {
		return
	}
	for i := range b.lookups {
		call.Count("read", b.lookups[i].Found.Code, nil)
	}
	call.CountOps(b.ops, b.results, space.OK, nil)
}

func (r meteredRoutes) Do(ctx context.Context, calls []*cluster.Call) {
	call := sampleCall(ctx, r.calls)
	r.routes.Do(ctx, calls)
	for _, c := range calls {
		call.CountOps(c.Ops, c.Reply.Results, c.Reply.Code, c.Err)
	}
}

func (r meteredRoutes) Read(ctx context.Context, level cluster.Level, lookups []*cluster.Lookup) {
	call := sampleCall(ctx, r.calls)
	r.routes.Read(ctx, level, lookups)
	for _, l := range lookups {
		call.Count("read", l.Found.Code, l.Err)
	}
}

func (r meteredRoutes) Transact(ctx context.Context, parts []*cluster.TxnPart) error {
	call := sampleCall(ctx, r.calls)
	err := r.routes.Transact(ctx, parts)
	for _, p := range parts {
		call.CountOps(p.Ops, nil, space.OK, err)
	}
	return err
}

func (r meteredRoutes) Invoke(ctx context.Context, unit, handler string, p space.PartitionID, key, body []byte) (space.Reply, error) {
	call := sampleCall(ctx, r.calls)
	reply, err := r.routes.Invoke(ctx, unit, handler, p, key, body)
	call.Count("invoke", space.OK, err)
	return reply, err
}

func (r meteredRoutes) InvokeOnce(ctx context.Context, id, unit, handler string, p space.PartitionID, key, body []byte) (space.Reply, error) {
	call := sampleCall(ctx, r.calls)
	reply, err := r.routes.InvokeOnce(ctx, id, unit, handler, p, key, body)
	call.Count("invoke", space.OK, err)
	return reply, err
}

func (r meteredRoutes) Match(ctx context.Context, level cluster.Level, q cluster.Match) (cluster.Matched, error) {
	call := sampleCall(ctx, r.calls)
	m, err := r.routes.Match(ctx, level, q)
	call.Count("query", m.Code, err)
	return m, err
}

func (r meteredRoutes) Aggregate(ctx context.Context, level cluster.Level, q cluster.Aggregate) (*aggregate.Partial, error) {
	call := sampleCall(ctx, r.calls)
	partial, err := r.routes.Aggregate(ctx, level, q)
	call.Count("aggregate", space.OK, err)
	return partial, err
}
