package examples

import (
	"context"
	"fmt"

	"github.com/spacegrid/spacegrid/grid"
)

type Letter struct {
	To      string `grid:"to"`
	Subject string `grid:"subject"`
}

// A list is a queue, and Pop waits for its next value.
func Example_typedList() {
	inNewGrid(func(ctx context.Context, g *grid.Grid, _ *grid.Space[Seat]) error {
		outbox := grid.ListOf[Letter](g, grid.DefaultSpace, "outbox")
		if _, err := outbox.Push(ctx, Letter{To: "ann", Subject: "Your tickets"}); err != nil {
			return err
		}
		mail, err := outbox.Pop(ctx) // waits for a value, or until ctx ends
		fmt.Println(mail)
		return err
	})
	// Output: {ann Your tickets}
}

// A reversed sorted set is a leaderboard.
func Example_typedSortedSet() {
	inNewGrid(func(ctx context.Context, g *grid.Grid, _ *grid.Space[Seat]) error {
		board := grid.SortedOf[string](g, grid.DefaultSpace, "board").Reversed()
		for player, points := range map[string]float64{"ann": 30, "bob": 45} {
			if _, err := board.Add(ctx, player, points); err != nil {
				return err
			}
		}
		for player, err := range board.All(ctx) {
			if err != nil {
				return err
			}
			fmt.Println(player.Value, player.Score)
		}
		return nil
	})
	// Output:
	// bob 45
	// ann 30
}

// A consumer of a group acknowledges each entry once it is done.
func Example_typedStream() {
	consume := func(ctx context.Context, g *grid.Grid, send func(Letter)) error {
		mails := grid.StreamOf[Letter](g, grid.DefaultSpace, "mails")
		if _, err := mails.Append(ctx, Letter{To: "ann", Subject: "Your tickets"}); err != nil {
			return err
		}
		if err := mails.CreateGroup(ctx, "senders", grid.StreamID{}); err != nil {
			return err
		}
		for entry, err := range mails.Consume(ctx, "senders", "sender-1", grid.ConsumeOptions{}) {
			if err != nil {
				return err
			}
			send(entry.Value)
			if _, err := mails.Ack(ctx, "senders", entry.ID); err != nil {
				return err
			}
		}
		return nil
	}
	inNewGrid(func(ctx context.Context, g *grid.Grid, _ *grid.Space[Seat]) error {
		ctx, stop := context.WithCancel(ctx)
		defer stop()
		err := consume(ctx, g, func(m Letter) {
			fmt.Println("sent to", m.To)
			stop()
		})
		if ctx.Err() != nil {
			return nil
		}
		return err
	})
	// Output: sent to ann
}

// Entries and structures change together.
func Example_structuresInATransaction() {
	inNewGrid(func(ctx context.Context, g *grid.Grid, seats *grid.Space[Seat]) error {
		waiting := grid.ListOf[string](g, grid.DefaultSpace, "waiting")
		buyers := grid.SetOf[string](g, grid.DefaultSpace, "buyers")
		if _, err := waiting.Push(ctx, "ann", "bob"); err != nil {
			return err
		}
		err := g.Transact(ctx, func(tx *grid.Tx) error {
			name, err := waiting.In(tx).Pop(ctx) // ErrNotFound if the list is empty
			if err != nil {
				return err
			}
			if _, err := seats.In(tx).Change("A1", grid.Set("buyer", name)); err != nil {
				return err
			}
			_, err = buyers.In(tx).Add(ctx, name)
			return err
		})
		fmt.Println(buyers.Contains(ctx, "ann"))
		return err
	})
	// Output: true <nil>
}
