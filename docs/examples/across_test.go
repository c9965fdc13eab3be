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
		checkout.Handle(u, func(_ context.Context, tx *grid.Tx, basket Basket) (total int, err error) {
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

// A transaction sells the cheapest seats that are free.
func Example_orderInTransaction() {
	inNewGrid(func(ctx context.Context, g *grid.Grid, seats *grid.Space[Seat]) error {
		for _, buyer := range []string{"ann", "bob"} {
			var sold []Seat
			err := g.Transact(ctx, func(tx *grid.Tx) error {
				cheapest, err := seats.In(tx).QueryWith(grid.Where("buyer = ''"), grid.QueryOptions{OrderBy: "price", Limit: 2})
				for i := 0; i < len(cheapest) && err == nil; i++ {
					cheapest[i], err = seats.In(tx).Change(cheapest[i].ID, grid.Set("buyer", buyer))
				}
				sold = cheapest
				return err
			})
			if err != nil {
				return err
			}
			for _, seat := range sold {
				fmt.Println(seat.Buyer, seat.Price)
			}
		}
		return nil
	})
	// Output:
	// ann 10
	// ann 20
	// bob 25
}
