package router

import (
	"context"

	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/internal/network/tracing"
)

// Scatter sends a request of a scatter to the leader of call.Partition, and returns its answer. The
// request changes nothing, so it is retried until ctx ends.
func (r *Router) Scatter(ctx context.Context, call rpc.Invocation) (_ []byte, err error) {
	table := r.State().Table
	if int(call.Partition) >= len(table) {
		return nil, errNoPartition(call.Partition)
	}
	if span := r.startSpan(ctx, &call); span != nil {
		defer func() { tracing.End(span, rpc.ErrorType(err)) }()
	}
	g := table[call.Partition]
	return Ask(ctx, r, g, rpc.Linearizable, func(ctx context.Context, svc rpc.Service) ([]byte, error) {
		return svc.Invoke(ctx, g, call)
	})
}
