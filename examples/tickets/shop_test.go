package main

import (
	"errors"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/processingunit"
)

func TestAHoldEnds(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		c.Deploy(func() *processingunit.Unit { return newShop(processingunit.Config{}, charge) })
		ctx, g := t.Context(), c.Dial()
		if _, err := openShow.Call(ctx, g, show{Show: "gala", Seats: 1}); err != nil {
			t.Fatal(err)
		}
		for _, want := range []error{nil, errSoldOut, nil} {
			if _, err := holdSeat.Call(ctx, g, order{Show: "gala"}); !errors.Is(err, want) {
				t.Errorf("%v, want %v", err, want)
			}
			time.Sleep(61 * time.Second) // takes no time
		}
	})
}
