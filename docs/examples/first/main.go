// Command first sells a seat in the grid that runs on this machine.
package main

import (
	"context"
	"log"

	"github.com/spacegrid/spacegrid/grid/client"
)

// Seat is an entry. The tags name its fields, and the one that is its key.
type Seat struct {
	ID    string `grid:"id,key"`
	Buyer string `grid:"buyer"`
}

func main() {
	ctx := context.Background()
	g, err := client.Dial(ctx, "127.0.0.1:7381")
	if err != nil {
		log.Fatal(err)
	}
	seats, err := client.OpenSpace[Seat](ctx, g, "seats")
	if err != nil {
		log.Fatal(err)
	}
	sold, err := seats.Change(ctx, "A1", client.OrCreate(), client.Set("buyer", "ann"))
	if err != nil {
		log.Fatal(err)
	}
	log.Printf("sold seat %s to %s", sold.Value.ID, sold.Value.Buyer)
}
