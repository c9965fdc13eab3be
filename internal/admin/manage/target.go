package manage

import (
	"context"
	"fmt"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
)

// ScaleTo sets the target number of members, and returns once the cluster has committed it. Members
// beyond the target then leave in the background.
func ScaleTo(ctx context.Context, g *grid.Grid, members int, copiesMayShrink bool) error {
	if err := engine.Router(g).Agree(ctx); err != nil {
		return fmt.Errorf("members cannot change without a majority of them (spacegrid scale status): %w", err)
	}
	// A member of an earlier release would report the command as damaged.
	if level := engine.Router(g).State().Level; level < space.LevelOperations {
		return &cluster.Error{
			Code:   cluster.CodeLevel,
			Detail: fmt.Sprintf("a target needs level %d, and the grid is at %d until spacegrid upgrade finish", space.LevelOperations, level),
		}
	}
	return order(ctx, g, &cluster.ScaleTo{Members: members, CopiesMayShrink: copiesMayShrink})
}
