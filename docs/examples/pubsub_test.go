package examples

import (
	"context"
	"fmt"
	"log"

	"github.com/spacegrid/spacegrid/grid"
)

func Example_pubsub() {
	if err := announce(context.Background()); err != nil {
		log.Print(err)
	}
	// Output: orders.created o-1
}

func announce(ctx context.Context) error {
	g, err := grid.Open(ctx, grid.Config{})
	if err != nil {
		return err
	}
	defer g.Close()

	sub, err := g.Subscribe(ctx, grid.SubscribeOptions{Patterns: []string{"orders.*"}})
	if err != nil {
		return err
	}
	defer sub.Close()

	err = g.Transact(ctx, func(tx *grid.Tx) error {
		if err := tx.Write("default", grid.Entry{Key: []byte("o-1"), Value: []byte("new")}); err != nil {
			return err
		}
		return tx.Publish("orders.created", []byte("o-1")) // sent after the commit
	})
	if err != nil {
		return err
	}

	for m, err := range sub.Messages(ctx) {
		if err != nil {
			return err // after grid.ErrMissedMessages, subscribe again and reload
		}
		fmt.Println(m.Channel, string(m.Payload))
		break
	}
	return nil
}
