package dispatch

import (
	"context"
	"strings"

	"go.opentelemetry.io/otel/trace"

	"github.com/spacegrid/spacegrid/internal/network/tracing"
	"github.com/spacegrid/spacegrid/internal/network/wire"
)

// A call with a trace context is sent as kindTraced, the context, and the request as it would be without.
// A client does that if the grid's level allows it. The level says nothing about workers, which may be
// older than the members, so a member does it only if the other end's offers say that it understands.

// appendTrace begins a request with the trace context of ctx, if there is one.
func appendTrace(ctx context.Context, dst []byte) []byte {
	if sc := trace.SpanContextFromContext(ctx); sc.IsValid() {
		return tracing.Append(append(dst, kindTraced), sc)
	}
	return dst
}

// cutTrace splits a request into its trace context, if it has one, and the rest. A malformed one is
// returned whole, and then refused as unknown.
func cutTrace(request []byte) (trace.SpanContext, []byte) {
	if len(request) == 0 || request[0] != kindTraced {
		return trace.SpanContext{}, request
	}
	p := wire.NewParser(request[1:])
	sc, rest := tracing.Parse(p.Bytes(tracing.MaxBytes)), p.Rest()
	if len(rest) == 0 {
		return trace.SpanContext{}, request
	}
	return sc, rest
}

// traceCall returns the recorder of a call that this process queues or runs, or nil if it is not sampled.
func (d *Dispatcher) traceCall(ctx context.Context, c *call) *tracing.Call {
	if !trace.SpanContextFromContext(ctx).IsSampled() {
		return nil
	}
	_, name, _ := strings.Cut(c.handler, " ") // after servicePrefix or routePrefix
	d.mu.Lock()
	defer d.mu.Unlock()
	return tracing.NewCall(ctx, c.unit, name, d.identity.Name)
}

// inheritTrace gives a run whose context is not derived from its caller's the trace of that caller.
func (r *runContext) inheritTrace(caller context.Context, c *call) {
	parent := trace.SpanFromContext(caller)
	r.Context = c.trace.BeginAttempt(r.carrier.With(r.Context, parent.SpanContext(), parent.TracerProvider()))
}

// errorType returns the error.type of a span for the outcome of a request.
func (s Status) errorType() string {
	switch s {
	case OK:
		return ""
	case Refused:
		return tracing.HandlerError
	case Unavailable, statusDeclined, statusClosed:
		return tracing.Unavailable
	case Indeterminate, statusLost:
		return tracing.Indeterminate
	case statusUnknown:
		return tracing.UnknownHandler
	case statusLogin, statusDenied:
		return tracing.Denied
	}
	return tracing.OtherError
}
