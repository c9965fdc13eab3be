package hosting

import "context"

type unversionedKey struct{}

// WithUnversioned marks the context of a port's transaction that has no use for versions. At a hot key, its
// reads may then return the uncommitted writes of the transactions before it, so it can share their commit.
func WithUnversioned(ctx context.Context) context.Context {
	return context.WithValue(ctx, unversionedKey{}, true)
}

// Unversioned reports whether WithUnversioned has marked a context.
func Unversioned(ctx context.Context) bool { return ctx.Value(unversionedKey{}) != nil }
