package hosting

import (
	"context"

	"github.com/spacegrid/spacegrid/grid/space"
)

// Labeler returns the label for a transaction's writes to a key, or nil.
type Labeler func(id space.ID, key []byte) *space.Label

type labelerKey struct{}

// WithLabeler returns a context whose transactions label their writes.
func WithLabeler(ctx context.Context, l Labeler) context.Context {
	return context.WithValue(ctx, labelerKey{}, l)
}

// LabelerOf returns the argument of WithLabeler, or nil.
func LabelerOf(ctx context.Context) Labeler {
	l, _ := ctx.Value(labelerKey{}).(Labeler)
	return l
}
