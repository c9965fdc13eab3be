package tracing

import (
	"context"
	"encoding/binary"
	"strconv"
	"strings"

	"go.opentelemetry.io/otel/trace"
)

const (
	// fixedBytes is the size of an encoded context without its tracestate: trace id, span id and flags.
	fixedBytes = 16 + 8 + 1
	// maxStateBytes limits a tracestate, as W3C Trace Context allows. A longer one is left out.
	maxStateBytes = 512
	// MaxBytes limits an encoded context.
	MaxBytes = fixedBytes + maxStateBytes
)

var (
	noopSpan = trace.SpanFromContext(context.Background())
	// spanKey has a value only for the private key under which OpenTelemetry keeps the current span.
	spanKey = trace.ContextWithSpan(context.Background(), noopSpan)
)

// Carrier is a context and, at once, its current span, which stands for a span of another process. Unlike
// trace.ContextWithRemoteSpanContext, it can be a field of the state of a call and so needs no allocation.
type Carrier struct {
	context.Context
	trace.Span

	parent   trace.SpanContext
	provider trace.TracerProvider
}

// With initializes c, and returns ctx with parent as its current span. Children are recorded by provider.
// If parent is not valid, it returns ctx.
func (c *Carrier) With(ctx context.Context, parent trace.SpanContext, provider trace.TracerProvider) context.Context {
	if !parent.IsValid() {
		return ctx
	}
	*c = Carrier{Context: ctx, Span: noopSpan, parent: parent, provider: provider}
	return c
}

// Value implements context.Context.
func (c *Carrier) Value(key any) any {
	if spanKey.Value(key) != nil {
		return c
	}
	return c.Context.Value(key)
}

// SpanContext implements trace.Span.
func (c *Carrier) SpanContext() trace.SpanContext { return c.parent }

// TracerProvider implements trace.Span.
func (c *Carrier) TracerProvider() trace.TracerProvider { return c.provider }

// Append appends a valid context with a length prefix, as wire.AppendBytes would. Only a sampled context
// keeps its tracestate, because encoding and parsing that allocates.
func Append(dst []byte, sc trace.SpanContext) []byte {
	state := ""
	if sc.IsSampled() {
		state = sc.TraceState().String()
	}
	if len(state) > maxStateBytes {
		state = ""
	}
	traceID, spanID := sc.TraceID(), sc.SpanID()
	dst = binary.AppendUvarint(dst, uint64(fixedBytes+len(state)))
	dst = append(append(dst, traceID[:]...), spanID[:]...)
	return append(append(dst, byte(sc.TraceFlags())), state...)
}

// Parse reads what Append wrote after the length. If that is malformed, the result is not valid.
func Parse(b []byte) trace.SpanContext {
	if len(b) < fixedBytes {
		return trace.SpanContext{}
	}
	return remote(trace.TraceID(b), trace.SpanID(b[16:]), trace.TraceFlags(b[24]), string(b[fixedBytes:]))
}

// ParseHeaders reads the headers of W3C Trace Context, without allocating for an unsampled trace. If
// traceparent is malformed, the result is not valid. A malformed tracestate is left out.
func ParseHeaders(traceparent, tracestate string) trace.SpanContext {
	version, rest, _ := strings.Cut(traceparent, "-")
	traceHex, rest, _ := strings.Cut(rest, "-")
	spanHex, rest, _ := strings.Cut(rest, "-")
	flagsHex, _, more := strings.Cut(rest, "-") // later versions may have more fields
	if !isHexByte(version) || !isHexByte(flagsHex) || version == "ff" || version == "00" && more {
		return trace.SpanContext{}
	}
	// A malformed id is returned as zero, which is not valid.
	traceID, _ := trace.TraceIDFromHex(traceHex)
	spanID, _ := trace.SpanIDFromHex(spanHex)
	flags, _ := strconv.ParseUint(flagsHex, 16, 8) // checked above
	return remote(traceID, spanID, trace.TraceFlags(flags), tracestate)
}

func isHexByte(s string) bool { return len(s) == 2 && strings.Trim(s, "0123456789abcdef") == "" }

func remote(traceID trace.TraceID, spanID trace.SpanID, flags trace.TraceFlags, state string) trace.SpanContext {
	if !traceID.IsValid() || !spanID.IsValid() {
		return trace.SpanContext{}
	}
	c := trace.SpanContextConfig{TraceID: traceID, SpanID: spanID, TraceFlags: flags & (trace.FlagsSampled | trace.FlagsRandom), Remote: true}
	if flags.IsSampled() && len(state) <= maxStateBytes {
		c.TraceState, _ = trace.ParseTraceState(state) // empty after an error
	}
	return trace.NewSpanContext(c)
}
