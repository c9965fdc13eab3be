package hosting

import "context"

type zeroCopyKey struct{}

// WithZeroCopy marks the context of a caller that never changes the keys and values that it
// reads, such as a port. The grid hands it the replica's own memory, where applications get copies.
func WithZeroCopy(ctx context.Context) context.Context {
	return context.WithValue(ctx, zeroCopyKey{}, true)
}

// ZeroCopy reports whether a context is derived from one of WithZeroCopy.
func ZeroCopy(ctx context.Context) bool { return ctx.Value(zeroCopyKey{}) != nil }
