package examples

import (
	"context"
	"fmt"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/processingunit"
)

type Basket struct {
	Buyer string   `grid:"buyer,routing"`
	Seats []string `grid:"seats"`
}

// One handler sells seats of several partitions, all or none.
func Example_acrossPartitions() {
	inNewGrid(func(ctx context.Context, g *grid.Grid, seats *grid.Space[Seat]) error {
		u := processingunit.New("tickets")
		checkout := processingunit.Method[Basket, int]{Unit: "tickets", Name: "checkout"}
		checkout.HandleAcross(u, func(_ context.Context, tx *grid.Tx, basket Basket) (total int, err error) {
			for _, id := range basket.Seats {
				seat, err := seats.In(tx).Change(id, grid.If("buyer = ''"), grid.Set("buyer", basket.Buyer))
				if err != nil {
					return 0, processingunit.Refuse("seat %s is not free", id)
				}
				total += seat.Price
			}
			return total, nil
		})
		if err := u.Deploy(ctx, g); err != nil {
			return err
		}
		for _, basket := range []Basket{{"ann", []string{"A1", "B1"}}, {"bob", []string{"A2", "B1"}}, {"bob", []string{"A2"}}} {
			total, err := checkout.Call(ctx, g, basket)
			fmt.Println(basket.Buyer, total, err != nil)
		}
		return nil
	})
	// Output:
	// ann 30 false
	// bob 0 true
	// bob 25 false
}
