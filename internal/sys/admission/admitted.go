package admission

import "context"

type neverShedKey struct{}

// WithoutShedding marks the calls made with ctx as admitted already, as those of a visitor whom a waiting room has let
// in. Under overload they wait until their deadline, ahead of other calls, instead of being refused early.
func WithoutShedding(ctx context.Context) context.Context {
	return context.WithValue(ctx, neverShedKey{}, true)
}

// MayShed reports whether a call made with ctx may be refused early.
func MayShed(ctx context.Context) bool { return ctx.Value(neverShedKey{}) == nil }
