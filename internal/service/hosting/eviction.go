package hosting

import (
	"context"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
)

// Eviction is what the Redis port needs of a member's eviction. It checks no rights.
type Eviction interface {
	// SetDatabaseMemory sets the memory limit in bytes that all Redis databases share, and their policy. nil leaves either as
	// it is.
	SetDatabaseMemory(ctx context.Context, limit *int64, policy *space.Eviction) error
	// Use returns the time since a key was last used, and its logarithmic counter of uses. Both are 0 unless the policy of
	// the space is LRU or LFU.
	Use(ctx context.Context, id space.ID, key []byte) (idle time.Duration, frequency uint8, err error)
	// Counted returns the bytes that count against the limit of a space with an eviction policy.
	Counted(id space.ID) int64
	// Limit returns the bytes at which the policy of a space acts. It is below the space's limit if a member has no room.
	Limit(id space.ID) int64
	// Evicted returns how many entries the member's replicas have evicted since it started, in all spaces.
	Evicted() uint64
}

// Eviction returns the member's eviction, or nil for a dialled handle.
func (h *Host) Eviction() Eviction {
	e, _ := h.keyspace.(Eviction)
	return e
}
