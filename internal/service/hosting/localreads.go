package hosting

import (
	"context"

	"github.com/spacegrid/spacegrid/grid/space"
)

type localReadsKey struct{}

// WithLocalReads marks the context of a port's request that accepts stale data from one space. A
// batch that only reads keys then uses the member's view of the space, or else the nearest replica.
// Grid.Clock uses that view too, so that a remaining lease needs no leader either.
func WithLocalReads(ctx context.Context, id space.ID) context.Context {
	return context.WithValue(ctx, localReadsKey{}, id)
}

// LocalReads returns the space that WithLocalReads has named, or 0.
func LocalReads(ctx context.Context) space.ID {
	id, _ := ctx.Value(localReadsKey{}).(space.ID)
	return id
}
