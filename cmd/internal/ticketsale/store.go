package ticketsale

import (
	"context"
	"fmt"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
)

// readGrid returns all seats, as a query finds them.
func readGrid(ctx context.Context, g *grid.Grid) (seatRows, error) {
	content, err := lab.GridContent(ctx, g, seatSpace)
	if err != nil {
		return nil, err
	}
	return decodeSeats(content)
}

// readStore returns the seats in the store of a member that has stopped.
func readStore(ctx context.Context, dir string, partitions int) (seatRows, error) {
	content, err := lab.StoreContent(ctx, dir, partitions)
	if err != nil {
		return nil, err
	}
	return decodeSeats(content)
}

func decodeSeats(content lab.Content) (seatRows, error) {
	entries, defined := content[seatSpace]
	if !defined {
		return nil, fmt.Errorf("there is no definition of space %q", seatSpace)
	}

	seats := make(seatRows, len(entries))
	for key, e := range entries {
		var s seat
		if err := grid.Unmarshal(e.Value, &s); err != nil {
			return nil, fmt.Errorf("seat %q: %w", key, err)
		}
		seats[key] = seatRow{buyer: s.Buyer, value: e.Value, version: e.Version}
	}
	return seats, nil
}
