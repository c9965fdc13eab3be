package assembly

import (
	"context"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/service/merge"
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
	if bulk, ok := s.(bulkSink); ok && err == nil {
		return bulk.FenceMany(ctx, fences)
	}
	return nil, nil, err
}

// ResyncEmpty forwards to the sink. One that is no bulkSink leaves all partitions to BeginResync.
func (o *openSink) ResyncEmpty(ctx context.Context, targets []datapump.Target, snapshots []merge.EmptySnapshot) ([]space.PartitionID, error) {
	s, err := o.writable(ctx)
	if bulk, ok := s.(bulkSink); ok && err == nil {
		return bulk.ResyncEmpty(ctx, targets, snapshots)
	}
	return nil, err
}
