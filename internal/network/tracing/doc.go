// Package tracing carries OpenTelemetry trace contexts between processes, and records the spans of a call:
//
//	POST /v1/units/{unit}/{handler}   the port (package porttrace)
//	└ call UNIT/NAME                  the caller, including its retries ([StartCall])
//	  ├ queue                         where the call runs ([Call])
//	  ├ handler UNIT/NAME
//	  └ commit
//
// A span is recorded only below a sampled parent, and by that parent's provider. An unsampled context is
// still passed on, so that a handler's own spans follow the caller's decision; that allocates nothing.
//
// Keys, values and error texts, which may quote them, never go into a span.
//
// The light client links this package, so it must not import the root package otel, which links net/http.
package tracing
