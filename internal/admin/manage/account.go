package manage

import (
	"context"

	"github.com/spacegrid/spacegrid/grid"
)

// Account returns the grid's metadata, as backup.ParseAccount reads it. In a secured grid it takes the right grant.
func Account(ctx context.Context, g *grid.Grid) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, backupPatience)
	defer cancel()
	return operate(ctx, g, []byte(`{"do":"backup"}`))
}
