package follow

import (
	"context"
	"math"

	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/structchange"
)

// snapshotElements follows a page of a snapshot with the elements of its structures, if the subscriber wants them.
func (s *followStream) snapshotElements(ctx context.Context, pl *followCursor, img *space.Image, id space.ID, page []space.Entry) error {
	if !s.elements {
		return nil
	}
	for changes := range structchange.Puts(img, id, page, math.MaxInt, followBytes) {
		if err := s.send(rpc.FollowItem{Kind: rpc.FollowEntries, Partition: pl.id, Space: id, Position: pl.at, Changes: changes}); err != nil {
			return err
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
	}
	return nil
}
