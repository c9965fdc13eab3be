// Command client is the caller of docs/traces.md. Its argument is the peer address of a member.
package main

import (
	"context"
	"fmt"
	"os"

	"go.opentelemetry.io/otel"

	"github.com/spacegrid/spacegrid/grid/client"
	"github.com/spacegrid/spacegrid/telemetry"
)

type seat struct {
	ID    string `grid:"id,key"`
	Buyer string `grid:"buyer"`
}

var sell = client.Method[seat, seat]{Unit: "tickets", Name: "sell"}

func main() {
	if err := buy(context.Background(), os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func buy(ctx context.Context, addrs []string) error {
	g, err := client.Dial(ctx, addrs...)
	if err != nil {
		return err
	}
	defer func() { _ = g.Close() }() // the call has been answered
	stop, err := telemetry.Start(ctx, telemetry.Config{})
	if err != nil {
		return err
	}
	defer stop()

	ctx, span := otel.Tracer("shop").Start(ctx, "checkout")
	defer span.End()
	_, err = sell.Call(ctx, g, seat{ID: "7", Buyer: "ann"})
	return err
}
