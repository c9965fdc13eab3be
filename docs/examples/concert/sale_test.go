package main

import (
	"errors"
	"testing"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
)

// A seat has one holder, also after a member has died, and is free again when the hold ends.
func TestASeatHasOneHolder(t *testing.T) {
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		c.Deploy(newUnit)
		ctx, g := t.Context(), c.Dial()
		seats, err := grid.OpenSpace[Seat](ctx, g, "seats")
		if err == nil {
			_, err = seats.Write(ctx, Seat{Section: "stalls", Number: 1})
		}
		if err != nil {
			t.Fatal(err)
		}
		try := func(email string, want error) {
			if _, err := holdSeat.Call(ctx, g, hold{Section: "stalls", Number: 1, Email: email}); !errors.Is(err, want) {
				t.Fatalf("%s gets %v, want %v", email, err, want)
			}
		}
		try("ann@example.com", nil)
		c.Kill(c.Leader("stalls:1")) // the member that leads this seat's key
		try("bob@example.com", grid.ErrDuplicate)
		c.Advance(holdTime)
		try("bob@example.com", nil)
		c.Advance(holdTime / 2)
		try("cat@example.com", grid.ErrDuplicate)
	})
}
