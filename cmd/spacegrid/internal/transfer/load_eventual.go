package transfer

import (
	"context"
	"errors"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
)

// originsSpace records which writes to eventual spaces a grid has committed. It is never loaded: an
// older record would let a running grid apply a write twice, and another grid has no use for it.
const originsSpace = "spacegrid.origins"

// emulateInserts turns inserts into plain writes of the keys that the grid lacks, because an eventual
// space refuses conditions. A key that somebody creates between the read and the write is overwritten.
func emulateInserts(ctx context.Context, g *grid.Grid, inserts []space.Op) (writes []space.Op, _ error) {
	b := g.NewBatch()
	for i := range inserts {
		b.Get(inserts[i].Space, inserts[i].Key)
	}
	if err := g.Run(ctx, b); err != nil {
		return nil, err
	}
	for i, op := range inserts {
		switch _, err := b.Result(i); {
		case errors.Is(err, grid.ErrNotFound):
			op.Mode = space.ModeUpsert
			writes = append(writes, op)
		case err != nil:
			return nil, err
		}
	}
	return writes, nil
}
