package main

import (
	"errors"
	"testing"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
)

// The last seat has one holder, also after a member has died, and is free again when the hold ends.
func TestTheLastSeat(t *testing.T) {
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		c.Deploy(newUnit)
		ctx, g := t.Context(), c.Dial()
		stock, err := grid.OpenSpace[Stock](ctx, g, "stock")
		if err == nil {
			_, err = stock.Write(ctx, Stock{Section: "box", Seats: 1})
		}
		if err != nil {
			t.Fatal(err)
		}
		try := func(email string, want error) {
			if _, err := holdSeat.Call(ctx, g, hold{Section: "box", Email: email}); !errors.Is(err, want) {
				t.Fatalf("%s gets %v, want %v", email, err, want)
			}
		}
		try("ann", nil)
		c.Kill(c.Leader("box"))
		try("bob", grid.ErrCheck)
		c.Advance(holdTime)
		try("bob", nil)
	})
}
