// Command unit is a member of a grid that sells seats beside the data.
package main

import (
	"context"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/member"
	"github.com/spacegrid/spacegrid/processingunit"
)

type seat struct {
	ID    string `grid:"id,key"`
	Buyer string `grid:"buyer"`
}

func main() {
	u := processingunit.New("tickets")
	seats := processingunit.Space[seat](u, "seats")
	sell := processingunit.Method[seat, seat]{Unit: "tickets", Name: "sell"}
	sell.Handle(u, func(_ context.Context, tx *grid.Tx, want seat) (seat, error) {
		if _, err := seats.In(tx).Read(want.ID); err == nil {
			return want, processingunit.Refusal("sold")
		}
		return want, seats.In(tx).Write(want)
	})
	member.Main(u)
}
