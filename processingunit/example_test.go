package processingunit_test

import (
	"context"
	"errors"
	"fmt"
	"log"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/processingunit"
)

// A handler runs as one transaction on the member that leads its key, so a seat is sold only once.
func Example() {
	type ticket struct {
		Seat  string `grid:"seat,key"`
		Buyer string `grid:"buyer"`
	}
	u := processingunit.New("shop")
	tickets := processingunit.Space[ticket](u, "tickets")
	sell := processingunit.Method[ticket, string]{Unit: "shop", Name: "sell"}
	sell.Handle(u, func(_ context.Context, tx *grid.Tx, want ticket) (string, error) {
		switch _, err := tickets.In(tx).Read(want.Seat); {
		case err == nil:
			return "", processingunit.Refusal("sold")
		case !errors.Is(err, grid.ErrNotFound):
			return "", err
		}
		return "confirmed", tickets.In(tx).Write(want)
	})

	ctx := context.Background()
	g, err := grid.Open(ctx, grid.Config{})
	if err != nil {
		log.Fatal(err)
	}
	defer g.Close()
	if err := u.Deploy(ctx, g); err != nil {
		log.Fatal(err)
	}

	for _, buyer := range []string{"ann", "bob"} {
		reply, err := sell.Call(ctx, g, ticket{Seat: "A1", Buyer: buyer})
		switch {
		case errors.Is(err, processingunit.Refusal("sold")):
			fmt.Println(buyer, "is too late")
		case err != nil:
			log.Fatal(err)
		default:
			fmt.Println(buyer, reply)
		}
	}
	// Output:
	// ann confirmed
	// bob is too late
}
