package main

import (
	"errors"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
)

func TestTheHighestBidInTimeIsBilled(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		c.Deploy(newHouse)
		ctx, g := t.Context(), c.Dial()
		if _, err := openLot.Call(ctx, g, offer{Lot: "vase", Seconds: 60}); err != nil {
			t.Fatal(err)
		}
		try := func(bidder string, price int, want error) {
			if _, err := placeBid.Call(ctx, g, bid{Lot: "vase", Bidder: bidder, Price: price}); !errors.Is(err, want) {
				t.Errorf("%s: %v, want %v", bidder, err, want)
			}
		}
		try("ann", 10, nil)
		try("bob", 10, errTooLow)
		time.Sleep(62 * time.Second)
		try("cy", 20, errClosed)
		invoices, err := grid.OpenSpace[invoice](ctx, g, "invoices")
		if err != nil {
			t.Fatal(err)
		}
		if got, err := invoices.Read(ctx, "vase"); got != (invoice{"vase", "ann", 10}) {
			t.Error(got, err)
		}
	})
}
