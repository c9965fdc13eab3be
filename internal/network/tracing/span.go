package tracing

import (
	"context"
	"strings"
	"sync/atomic"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"
)

// Scope is the name of the instrumentation scope of all spans.
const Scope = "github.com/spacegrid/spacegrid"

// maxNameBytes limits the names of units and handlers in spans, since callers choose them.
const maxNameBytes = 128

// Values of the attribute error.type that several packages report.
const (
	HandlerError   = "handler_error"
	UnknownHandler = "unknown_handler"
	Unavailable    = "unavailable"
	Indeterminate  = "indeterminate"
	Denied         = "denied"
	OtherError     = "_OTHER"

	abandoned = "abandoned" // the call ended while it was queued or its handler ran
)

// Exported and Dropped count the sampled spans of this process that have reached the collector, and those
// that never will. Package telemetry adds to them.
var Exported, Dropped atomic.Uint64

// StartCall starts the caller's span of a call, and returns the trace context to send with the call.
// Unless ctx has a sampled span, it returns ctx, a nil span and the trace context that ctx has.
func StartCall(ctx context.Context, unit, handler string) (context.Context, trace.Span, trace.SpanContext) {
	parent := trace.SpanFromContext(ctx)
	if sc := parent.SpanContext(); !sc.IsSampled() {
		return ctx, nil, sc
	}
	name, attributes := describe(unit, handler)
	span := child(parent, "call "+name, trace.WithSpanKind(trace.SpanKindClient), trace.WithAttributes(attributes...))
	return trace.ContextWithSpan(ctx, span), span, span.SpanContext()
}

// End ends a span. It marks the span as failed unless errorType is empty.
func End(span trace.Span, errorType string, options ...trace.SpanEndOption) {
	if errorType != "" {
		span.SetAttributes(attribute.String("error.type", errorType))
		span.SetStatus(codes.Error, "")
	}
	span.End(options...)
}

// child starts a span with its parent's provider. If that records nothing, the result has the parent's context.
func child(parent trace.Span, name string, options ...trace.SpanStartOption) trace.Span {
	_, span := parent.TracerProvider().Tracer(Scope).Start(trace.ContextWithSpan(context.Background(), parent), name, options...)
	if !span.SpanContext().IsValid() {
		return &Carrier{Span: noopSpan, parent: parent.SpanContext(), provider: parent.TracerProvider()}
	}
	return span
}

// describe returns the name of a handler in spans, and its attributes.
func describe(unit, handler string) (string, []attribute.KeyValue) {
	name := clean(unit) + "/" + clean(handler)
	return name, []attribute.KeyValue{attribute.String("rpc.system.name", "spacegrid"), attribute.String("rpc.method", name)}
}

// clean makes a name short and valid UTF-8. One invalid string would fail the export of a whole batch.
func clean(name string) string { return strings.ToValidUTF8(name[:min(len(name), maxNameBytes)], "?") }
