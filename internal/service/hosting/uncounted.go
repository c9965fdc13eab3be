package hosting

import "context"

type uncountedKey struct{}

// WithUncounted marks the context of requests that must not be counted as calls from embedded code:
// those of a port, which counts them itself, and those of the member's own monitoring.
func WithUncounted(ctx context.Context) context.Context {
	return context.WithValue(ctx, uncountedKey{}, true)
}

// Embedded reports whether a request comes from application code outside of a handler. A context of
// WithZeroCopy belongs to a port.
func Embedded(ctx context.Context) bool {
	return ctx.Value(uncountedKey{}) == nil && !ZeroCopy(ctx) && RunOf(ctx) == nil
}
