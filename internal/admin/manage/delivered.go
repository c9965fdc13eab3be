package manage

import (
	"context"
	"errors"
	"slices"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
)

// CheckSpaceDelivered is [grid.Grid.CheckDelivered] for every external sink that gets a space. It
// returns nil for the space of a reader, which cannot be dropped anyway.
func CheckSpaceDelivered(ctx context.Context, g *grid.Grid, def *space.Definition) (problems error) {
	if def.Source != (space.Source{}) {
		return nil
	}
	for _, s := range g.Sinks() {
		if s.Kind != "store" && (len(s.Spaces) == 0 || slices.Contains(s.Spaces, def.Name)) {
			problems = errors.Join(problems, g.CheckDelivered(ctx, s.Name, def.Name))
		}
	}
	return problems
}
