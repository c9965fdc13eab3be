package rpc

import (
	"errors"
	"strings"

	"go.opentelemetry.io/otel/trace"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/network/tracing"
)

// Package cluster publishes Invocation and Outcome. Their fields for traces are reached through functions,
// so that they do not become part of its API.

// TraceOf returns the trace context of a call, which is not valid if the call has none.
func TraceOf(call *Invocation) trace.SpanContext { return call.trace }

// SetTrace gives a call a trace context, if members at this level can parse one.
func SetTrace(call *Invocation, sc trace.SpanContext, level space.Level) {
	if level >= space.LevelOperations {
		call.trace = sc
	}
}

// IndexOf returns the index of the log entry behind an outcome. It is 0 if that is unknown, as it is in
// every process but the leader's.
func IndexOf(out Outcome) uint64 { return out.index }

// Applied returns the outcome of a command that was applied as part of a log entry.
func Applied(reply []byte, index uint64) Outcome { return Outcome{Reply: reply, index: index} }

// ErrorType returns the error.type of a span for an error, and "" for nil.
func ErrorType(err error) string {
	if err == nil {
		return ""
	}
	_, handler := errors.AsType[*HandlerError](err)
	refused, byPartition := errors.AsType[*space.Error](err)
	switch {
	case errors.Is(err, ErrIndeterminate):
		return tracing.Indeterminate
	case handler:
		return tracing.HandlerError
	case errors.Is(err, ErrUnknownHandler):
		return tracing.UnknownHandler
	case errors.Is(err, access.ErrDenied), errors.Is(err, access.ErrLogin):
		return tracing.Denied
	case Repeatable(err):
		return tracing.Unavailable
	case byPartition:
		return strings.ReplaceAll(refused.Code.String(), " ", "_")
	}
	return tracing.OtherError
}
