package postgres

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/source"
)

const parkedQuery = `
SELECT d.key FROM spacegrid.dead_letter d JOIN spacegrid.sink s ON s.id = d.sink
WHERE s.name = $1 AND d.space = $2 AND d.key = ANY ($3) GROUP BY d.key HAVING bool_and(d.parked)`

var _ source.ParkedFinder = (*database)(nil)

// Parked implements source.ParkedFinder. A sink that has not created its tables yet holds nothing.
func (db *database) Parked(ctx context.Context, sink string, id space.ID, keys [][]byte) (parked [][]byte, err error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	parked, err = queryAll(ctx, db, pgx.RowTo[[]byte], parkedQuery, sink, int32(id), keys)
	if err != nil && sqlState(err) != undefinedTable {
		return nil, fmt.Errorf("look up dead letters: %w", err)
	}
	return parked, nil
}
