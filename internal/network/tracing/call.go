package tracing

import (
	"context"
	"sync"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"
)

// Call records the spans of one call in the process that queues or runs it. All attempts of the handler
// share one span, so that span stays open until [Call.End] and is then ended in the past.
//
// A nil *Call records nothing. Methods may be called concurrently, and do nothing after End: a handler may
// outlive its call.
type Call struct {
	parent        trace.Span
	unit, handler string
	instance      attribute.KeyValue

	mu       sync.Mutex
	ended    bool
	queued   time.Time  // since when the call waits; zero if it does not
	span     trace.Span // of the handler; nil before the first attempt
	attempts int
	returned time.Time // when the last attempt returned; zero while it runs
	failure  string    // the error.type of the last attempt
}

// NewCall returns nil unless ctx has a sampled span. instance names this member or worker.
func NewCall(ctx context.Context, unit, handler, instance string) *Call {
	parent := trace.SpanFromContext(ctx)
	if !parent.SpanContext().IsSampled() {
		return nil
	}
	return &Call{parent: parent, unit: unit, handler: handler, instance: attribute.String("spacegrid.instance", clean(instance))}
}

// update runs f with the mutex held, unless the call is not recorded or has ended.
func (c *Call) update(f func()) {
	if c == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.ended {
		f()
	}
}

// Enqueue notes that the call begins to wait in a queue.
func (c *Call) Enqueue() {
	c.update(func() {
		if c.queued.IsZero() {
			c.queued = time.Now()
		}
	})
}

// Dequeue records the wait, if there was one.
func (c *Call) Dequeue() { c.update(func() { c.endWait("") }) }

func (c *Call) endWait(errorType string) {
	if !c.queued.IsZero() {
		End(child(c.parent, "queue", trace.WithTimestamp(c.queued), trace.WithAttributes(c.instance)), errorType)
		c.queued = time.Time{}
	}
}

// BeginAttempt ends the wait, adds an event to the handler's span, and returns ctx with that span.
func (c *Call) BeginAttempt(ctx context.Context) context.Context {
	c.update(func() {
		c.endWait("")
		if c.span == nil {
			name, attributes := describe(c.unit, c.handler)
			c.span = child(c.parent, "handler "+name, trace.WithSpanKind(trace.SpanKindServer), trace.WithAttributes(append(attributes, c.instance)...))
		}
		c.attempts, c.returned, c.failure = c.attempts+1, time.Time{}, abandoned
		c.span.AddEvent("attempt", trace.WithAttributes(attribute.Int("spacegrid.attempt", c.attempts)))
		ctx = trace.ContextWithSpan(ctx, c.span) //nolint:fatcontext // the function runs once
	})
	return ctx
}

// EndAttempt notes that the handler has returned. errorType is empty if it has succeeded.
func (c *Call) EndAttempt(errorType string) {
	c.update(func() { c.returned, c.failure = time.Now(), errorType })
}

// Commit records a commit that began when the handler returned, and has just ended.
func (c *Call) Commit(errorType string, attributes ...attribute.KeyValue) {
	c.update(func() {
		End(child(c.parent, "commit", trace.WithTimestamp(c.returned), trace.WithAttributes(append(attributes, c.instance)...)), errorType)
	})
}

// End ends the spans that are open.
func (c *Call) End() {
	c.update(func() {
		c.ended = true
		c.endWait(abandoned)
		if c.span != nil {
			End(c.span, c.failure, trace.WithTimestamp(c.returned)) // zero means now
		}
	})
}
