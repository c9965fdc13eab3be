package demo

import (
	"context"
	"fmt"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/harness"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
)

// readStore reads the seats that a store has, whose member must have stopped.
func readStore(ctx context.Context, dir string, partitions int) (soldRows, error) {
	rows, err := harness.ReadStore(ctx, dir, seatSpace, partitions)
	if err != nil {
		return nil, err
	}
	return seatRows(rows)
}

// seatRows reads the buyers out of rows.
func seatRows(rows map[string]lab.StoredEntry) (soldRows, error) {
	seats := make(soldRows, len(rows))
	for key, r := range rows {
		var s seat
		if err := grid.Unmarshal(r.Value, &s); err != nil {
			return nil, fmt.Errorf("seat %q: %w", key, err)
		}
		seats[key] = soldRow{buyer: s.Buyer, value: r.Value, version: r.Version}
	}
	return seats, nil
}
