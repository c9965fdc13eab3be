// Command tickets is a processing unit and its member in one program: it sells seats
// beside the data.
package main

import (
	"context"
	"errors"
	"log"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/processingunit"
)

// Seat is an entry of the space seats.
type Seat struct {
	ID    string `grid:"id,key"`
	Buyer string `grid:"buyer"`
}

// Order is what a buyer asks for.
type Order struct {
	Seat  string `grid:"seat"`
	Buyer string `grid:"buyer"`
}

// sell runs on the member that leads the partition of the seat, as one transaction.
func sell(_ context.Context, tx *grid.Txn, o Order) (Seat, error) {
	seat, err := grid.ReadIn[Seat](tx, "seats", o.Seat)
	if err != nil {
		return Seat{}, err
	}
	if seat.Buyer != "" {
		return Seat{}, processingunit.Refuse("seat %s is sold", o.Seat)
	}
	seat.Buyer = o.Buyer
	return seat, grid.WriteIn(tx, "seats", seat)
}

func main() {
	if err := run(context.Background()); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context) (err error) {
	g, err := grid.Open(ctx, grid.Config{Units: []string{"tickets"}}) // a member in this process, in memory
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, g.Close()) }()
	seats, err := grid.OpenSpace[Seat](ctx, g, "seats")
	if err != nil {
		return err
	}
	if _, err := seats.Write(ctx, Seat{ID: "A1"}); err != nil {
		return err
	}

	unit := processingunit.New("tickets")
	processingunit.Handle(unit, "sell", sell)
	if err := unit.Deploy(ctx, g); err != nil {
		return err
	}
	for _, buyer := range []string{"ann", "bob"} {
		seat, err := processingunit.Call[Seat](ctx, g, "tickets", "sell", "A1", Order{Seat: "A1", Buyer: buyer})
		log.Println(seat.Buyer, err)
	}
	return nil
}
