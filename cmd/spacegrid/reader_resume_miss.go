package main

import (
	"context"
	"strings"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/connect/source"
)

// refuseLostDeletes refuses to keep the grid's side of a stopped sink if a table that it owns is loaded on a miss. There a row
// without an entry may be that of a deleted one, which the next look-up would bring back.
func refuseLostDeletes(ctx context.Context, g *grid.Grid, reader string) error {
	var names []string
	spaces := engine.Router(g).State().Spaces
	for i := range spaces {
		if s := &spaces[i].Source; s.Reader == reader && s.OnMiss && !s.ReadOnly {
			names = append(names, spaces[i].Name)
		}
	}
	if len(names) == 0 || source.CheckMissed(ctx, g.FlushSink, reader) == nil {
		return nil
	}
	return &space.Error{
		Code: space.CodeConflict,
		Detail: "these spaces are loaded on a miss, so entries whose deletes were lost would come back from their rows: " +
			strings.Join(names, ", ") + "; nothing was changed",
		Hint: "delete those rows by SQL and repeat with --force, or choose --keep database",
	}
}
