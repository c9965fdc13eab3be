// Command traced is the member of docs/traces.md.
package main

import (
	"context"

	"go.opentelemetry.io/otel"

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
	sell.Handle(u, func(ctx context.Context, tx *grid.Tx, want seat) (seat, error) {
		_, span := otel.Tracer("tickets").Start(ctx, "reserve")
		defer span.End()
		return want, seats.In(tx).Write(want)
	})
	member.Main(u)
}
