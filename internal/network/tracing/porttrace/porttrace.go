// Package porttrace records the spans of requests at HTTP and WebSocket ports, with the global provider of
// OpenTelemetry. It is apart from package tracing so that clients do not link net/http.
package porttrace

import (
	"context"
	"net/http"
	"strconv"
	"strings"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"

	"github.com/spacegrid/spacegrid/internal/network/tracing"
)

var (
	// unset is the global provider of a program that has not installed one.
	unset  = otel.GetTracerProvider()
	server = []trace.SpanStartOption{trace.WithSpanKind(trace.SpanKindServer)}
)

// Request is the span of an HTTP request. A nil *Request records nothing.
type Request struct {
	http.ResponseWriter
	span   trace.Span
	status int // 0 until it is written
	// upgrade means that a handler which writes no status has taken over the connection.
	upgrade bool
}

// Start returns the context for a request, with the trace of its traceparent header, unless a middleware
// has put a span into the request's context. If there is neither and root is set, the sampler decides
// whether a trace begins. pattern is the route, as for http.ServeMux. The path is not recorded, because it
// may have a key.
func Start(r *http.Request, pattern string, root bool) (context.Context, *Request) {
	ctx := r.Context()
	if values := r.Header["Traceparent"]; len(values) == 1 && !trace.SpanContextFromContext(ctx).IsValid() {
		ctx = continueTrace(ctx, values[0], strings.Join(r.Header["Tracestate"], ","))
	}
	ctx, span := start(ctx, r.Method, root)
	if span == nil {
		return ctx, nil
	}
	route, scheme := pattern[max(strings.IndexByte(pattern, '/'), 0):], "http"
	if r.TLS != nil {
		scheme = "https"
	}
	span.SetName(r.Method + " " + route)
	span.SetAttributes(attribute.String("http.request.method", r.Method), attribute.String("http.route", route), attribute.String("url.scheme", scheme))
	return ctx, &Request{span: span, upgrade: r.Header.Get("Upgrade") != ""}
}

// StartMessage is Start for a WebSocket message. The span is nil unless it is recorded.
func StartMessage(ctx context.Context, name, traceparent, tracestate string) (context.Context, trace.Span) {
	return start(continueTrace(ctx, traceparent, tracestate), name, true)
}

func continueTrace(ctx context.Context, traceparent, tracestate string) context.Context {
	if parent := tracing.ParseHeaders(traceparent, tracestate); parent.IsValid() {
		return new(tracing.Carrier).With(ctx, parent, otel.GetTracerProvider())
	}
	return ctx
}

func start(ctx context.Context, name string, root bool) (context.Context, trace.Span) {
	provider, parent := otel.GetTracerProvider(), trace.SpanContextFromContext(ctx)
	if !parent.IsSampled() && (parent.IsValid() || !root || provider == unset) {
		return ctx, nil
	}
	ctx, span := provider.Tracer(tracing.Scope).Start(ctx, name, server...)
	if !span.IsRecording() {
		return ctx, nil
	}
	return ctx, span
}

// Observe returns the writer to answer with, so that the span gets the status code.
func (x *Request) Observe(w http.ResponseWriter) http.ResponseWriter {
	if x == nil {
		return w
	}
	x.ResponseWriter = w
	return x
}

// WriteHeader implements http.ResponseWriter.
func (x *Request) WriteHeader(status int) {
	if x.status < http.StatusOK {
		x.status = status
	}
	x.ResponseWriter.WriteHeader(status)
}

// Unwrap is for http.ResponseController.
func (x *Request) Unwrap() http.ResponseWriter { return x.ResponseWriter }

// End ends the span. As usual for a server, only a status from 500 on is a failure.
func (x *Request) End() {
	if x == nil {
		return
	}
	status, errorType := x.status, ""
	switch {
	case status == 0 && x.upgrade:
		status = http.StatusSwitchingProtocols
	case status == 0:
		status = http.StatusOK
	case status >= http.StatusInternalServerError:
		errorType = strconv.Itoa(status)
	}
	x.span.SetAttributes(attribute.Int("http.response.status_code", status))
	tracing.End(x.span, errorType)
}
