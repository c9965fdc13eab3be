package cluster

import (
	"context"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/service/hosting"
)

var _ hosting.Eviction = memberKeyspace{}

func (k memberKeyspace) SetDatabaseMemory(ctx context.Context, limit *int64, policy *space.Eviction) error {
	if _, err := k.n.router.Control(ctx, &control.SetDatabaseMemory{Limit: limit, Evict: policy}); err != nil {
		return err
	}
	_ = k.n.bus.Refresh(ctx) // the setting is committed, and reaches a slow member a moment later
	return nil
}

func (k memberKeyspace) Use(ctx context.Context, id space.ID, key []byte) (idle time.Duration, frequency uint8, err error) {
	return k.n.capacity.Evictor.Use(ctx, id, key)
}

func (k memberKeyspace) Counted(id space.ID) int64 { return k.n.capacity.Evictor.Counted(id) }

func (k memberKeyspace) Limit(id space.ID) int64 { return k.n.capacity.Evictor.Limit(id) }

func (k memberKeyspace) Evicted() (total uint64) {
	spaces := k.n.Cluster.State().Spaces
	for i := range spaces {
		_, total = k.n.capacity.Evictor.EvictedCounts(spaces[i].ID)
	}
	return total
}
