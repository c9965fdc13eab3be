package source

import "context"

type overwriteKey struct{}

// WithOverwrite returns a context in which a resync may undo what SQL writes to shared tables. Members refuse any other.
func WithOverwrite(ctx context.Context) context.Context {
	return context.WithValue(ctx, overwriteKey{}, true)
}

// MayOverwrite reports whether a context is derived from WithOverwrite.
func MayOverwrite(ctx context.Context) bool { return ctx.Value(overwriteKey{}) != nil }
