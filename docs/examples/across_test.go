package examples

import (
	"context"
	"fmt"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/processingunit"
)

type Cart struct {
	Buyer string   `grid:"buyer,routing"`
	Seats []string `grid:"seats"`
}

// One handler sells seats of several partitions, all or none.
func Example_acrossPartitions() {
	inNewGrid(func(ctx context.Context, g *grid.Grid, seats *grid.Space[Seat]) error {
		u := processingunit.New("tickets")
		checkout := processingunit.Method[Cart, int]{Unit: "tickets", Name: "checkout"}
		checkout.HandleAcross(u, func(_ context.Context, tx *grid.Tx, cart Cart) (total int, err error) {
			for _, id := range cart.Seats {
				seat, err := seats.In(tx).Change(id, grid.If("buyer = ''"), grid.Set("buyer", cart.Buyer))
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
		for _, cart := range []Cart{{"ann", []string{"A1", "B1"}}, {"bob", []string{"A2", "B1"}}, {"bob", []string{"A2"}}} {
			total, err := checkout.Call(ctx, g, cart)
			fmt.Println(cart.Buyer, total, err != nil)
		}
		return nil
	})
	// Output:
	// ann 30 false
	// bob 0 true
	// bob 25 false
}
