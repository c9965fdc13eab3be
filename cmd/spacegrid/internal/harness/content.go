package harness

import (
	"context"
	"fmt"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
)

// ReadStore reads what the store in a folder holds of a space, whose member must
// have stopped, in a grid of so many partitions. Nothing is asked of any member and
// nothing is changed.
func ReadStore(ctx context.Context, dir, name string, partitions int) (map[string]lab.StoredEntry, error) {
	all, err := lab.StoreContent(ctx, dir, partitions)
	if err != nil {
		return nil, err
	}
	rows, defined := all[name]
	if !defined {
		return nil, fmt.Errorf("the store has no definition of space %q", name)
	}
	return rows, nil
}

// ReadGrid reads what the grid answers to a query for everything in a space.
func ReadGrid(ctx context.Context, g *grid.Grid, name string) (map[string]lab.StoredEntry, error) {
	all, err := lab.GridContent(ctx, g, name)
	return all[name], err
}
