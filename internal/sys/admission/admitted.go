package admission

import (
	"context"
	"sync/atomic"
)

// origin is the kind of work that a call belongs to. It decides what happens to the call under overload.
type origin uint8

const (
	fromProgram  origin = iota // any other Go code
	fromRequest                // see WithShedding
	fromJob                    // see WithPatience
	fromAdmitted               // see WithoutShedding
	origins
)

func (o origin) refusable() bool { return o == fromProgram || o == fromRequest }

// mark is what a context says about its calls. The innermost one applies.
type mark struct {
	origin origin
	queued int // see WithShedding
	// begun says that a call of the request has been admitted, so a refusal of the next would leave it half done.
	begun atomic.Bool
	// held says that the calls are part of one that has a Permit.
	held bool
}

type markKey struct{}

func markOf(ctx context.Context) *mark {
	m, _ := ctx.Value(markKey{}).(*mark)
	return m
}

// WithShedding marks the calls made with ctx as those of one request to a route or a service. A [Shield] may refuse
// the first of them. queued is the number of requests that wait in this process and have not begun to run.
func WithShedding(ctx context.Context, queued int) context.Context {
	return context.WithValue(ctx, markKey{}, &mark{origin: fromRequest, queued: queued})
}

// WithPatience marks the calls made with ctx as those of a job. Under overload they wait until their deadline.
func WithPatience(ctx context.Context) context.Context {
	return context.WithValue(ctx, markKey{}, &mark{origin: fromJob})
}

// WithoutShedding marks the calls made with ctx as admitted already, as those of a visitor whom a waiting room has let
// in. Under overload they wait until their deadline, ahead of other calls, instead of being refused early.
func WithoutShedding(ctx context.Context) context.Context {
	return context.WithValue(ctx, markKey{}, &mark{origin: fromAdmitted})
}

// MayShed reports whether a call made with ctx may be refused early.
func MayShed(ctx context.Context) bool {
	m := markOf(ctx)
	return m == nil || m.origin.refusable()
}

// Marked reports whether ctx belongs to a request or a job.
func Marked(ctx context.Context) bool { return markOf(ctx) != nil }

// WithinPermit returns the context for the parts of a call that has a [Permit]. They need none of their own.
func WithinPermit(ctx context.Context) context.Context {
	inner := &mark{held: true}
	if m := markOf(ctx); m != nil {
		inner.origin = m.origin
	}
	return context.WithValue(ctx, markKey{}, inner)
}
