package pubsub

import (
	"context"

	"github.com/spacegrid/spacegrid/grid/space"
)

// Keyspace is a member's source of keyspace events and of invalidations for client tracking. It acts with
// the member's own rights.
type Keyspace interface {
	// Events returns the grid's setting notify-keyspace-events. It does not block.
	Events() string
	// SetEvents changes the setting, and returns once every member that answers has it.
	SetEvents(ctx context.Context, flags string) error
	// Changed returns a channel that is closed when the setting may have changed.
	Changed() <-chan struct{}
	// Follow passes the changes of all spaces from now on to each, in commit order within a partition. It
	// calls ready once every partition is followed. It returns when ctx ends, or when it would have to
	// skip changes. Calls of ready and each are serialized.
	Follow(ctx context.Context, ready func(CatchUp), each func([]space.Change)) error
}

// CatchUp blocks until [Keyspace.Follow] has passed on every change that was acknowledged before the call. It
// fails if ctx ends first.
type CatchUp func(ctx context.Context) error
