package assembly

import (
	"context"
	"errors"
	"maps"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/service/merge"
	"github.com/spacegrid/spacegrid/internal/sys/friend"
)

// bulkSink is a sink that fences and resyncs many partitions in one call, as the pump defines it.
type bulkSink interface {
	FenceMany(ctx context.Context, fences []datapump.Fence) (map[space.PartitionID]datapump.Standing, map[space.PartitionID]error, error)
	ResyncEmpty(ctx context.Context, targets []datapump.Target, snapshots []merge.EmptySnapshot) ([]space.PartitionID, error)
}

var _ bulkSink = (*openSink)(nil)

// FenceMany forwards to the sink. One that is no bulkSink leaves all partitions to Fence.
func (o *openSink) FenceMany(ctx context.Context, fences []datapump.Fence) (map[space.PartitionID]datapump.Standing, map[space.PartitionID]error, error) {
	s, err := o.writable(ctx)
	bulk, ok := friend.As[bulkSink](s)
	if !ok || err != nil {
		return nil, nil, err
	}
	standings, refused, err := bulk.FenceMany(ctx, fences)
	// Only Fence decides whether a sink that stands in another history has missed changes.
	maps.DeleteFunc(refused, func(_ space.PartitionID, err error) bool {
		foreign, ok := errors.AsType[*datapump.ForeignError](err)
		return ok && !foreign.Stored.History.IsZero()
	})
	return standings, refused, err
}

// ResyncEmpty forwards to the sink. One that is no bulkSink leaves all partitions to BeginResync.
func (o *openSink) ResyncEmpty(ctx context.Context, targets []datapump.Target, snapshots []merge.EmptySnapshot) ([]space.PartitionID, error) {
	s, err := o.writable(ctx)
	if bulk, ok := friend.As[bulkSink](s); ok && err == nil {
		return bulk.ResyncEmpty(ctx, targets, snapshots)
	}
	return nil, err
}
