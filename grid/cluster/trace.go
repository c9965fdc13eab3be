package cluster

import (
	"context"

	"go.opentelemetry.io/otel"

	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/internal/network/tracing"
)

// withTrace returns ctx with the trace of a call that does not go through package hotkey.
func withTrace(ctx context.Context, call *Invocation) context.Context {
	if parent := rpc.TraceOf(call); parent.IsValid() {
		return new(tracing.Carrier).With(ctx, parent, otel.GetTracerProvider())
	}
	return ctx
}
