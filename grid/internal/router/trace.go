package router

import (
	"context"

	"go.opentelemetry.io/otel/trace"

	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/internal/network/tracing"
)

// startSpan starts the span of a call, and gives the call its trace context. The span is nil unless the
// trace of ctx is sampled.
func (r *Router) startSpan(ctx context.Context, call *rpc.Invocation) trace.Span {
	_, span, sc := tracing.StartCall(ctx, call.Unit, call.Handler)
	rpc.SetTrace(call, sc, r.State().Level)
	return span
}

// errorType returns the error.type of a call of a handler that has ended. A handler's error that went
// through the log is in the reply.
func (c *Call) errorType() string {
	switch results := c.Reply.Results; {
	case c.Err != nil:
		return rpc.ErrorType(c.Err)
	case len(results) > 0 && results[len(results)-1].Count == rpc.Refused:
		return tracing.HandlerError
	}
	return rpc.ErrorType(c.Reply.Err())
}
