package examples

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/processingunit"
)

type Price struct {
	SKU   string `grid:"sku,key"`
	Brand string `grid:"brand,index"`
	Cents int    `grid:"cents"`
}

type Cart struct {
	ID     string   `grid:"id,key"`
	Items  []string `grid:"items"`
	Visits int      `grid:"visits"`
}

func Example_view() {
	inNewGrid(func(ctx context.Context, g *grid.Grid, _ *grid.Space[Seat]) error {
		prices, err := grid.OpenView[Price](ctx, g, "prices", grid.ViewOptions{})
		if err != nil {
			return err
		}
		defer prices.Close()
		if _, err := prices.Space().Write(ctx, Price{SKU: "tea", Brand: "acme", Cents: 450}); err != nil {
			return err
		}
		tea, err := prices.Read(ctx, "tea") // from memory, and with the write above
		fmt.Println(tea.Cents)
		return err
	})
	// Output: 450
}

func Example_viewInAUnit() {
	inNewGrid(func(ctx context.Context, g *grid.Grid, _ *grid.Space[Seat]) error {
		u := processingunit.New("shop")
		prices := processingunit.View[Price](u, "prices", grid.ViewOptions{MaxStale: 2 * time.Second})
		processingunit.Handle(u, "quote", func(ctx context.Context, _ *grid.Txn, sku string) (int, error) {
			p, err := prices.Read(ctx, sku)
			return p.Cents, err
		})
		if err := u.Deploy(ctx, g); err != nil {
			return err
		}
		n, err := prices.Count(ctx, nil)
		fmt.Println(n)
		return err
	})
	// Output: 0
}

func Example_eventual() {
	inNewGrid(func(ctx context.Context, g *grid.Grid, _ *grid.Space[Seat]) error {
		carts, err := grid.OpenEventual[Cart](ctx, g, "carts")
		if err != nil {
			return err
		}
		defer carts.Close()
		err = carts.Change(ctx, "ann", grid.Add("visits", 1), grid.Insert("items", "tea"), grid.OrCreate())
		if err != nil {
			return err
		}
		cart, err := carts.Read(ctx, "ann") // at once, although the write is still pending
		fmt.Println(cart.Visits, cart.Items)
		return errors.Join(err, carts.Sync(ctx)) // until it is committed
	})
	// Output: 1 [tea]
}

func Example_mergeRule() {
	inNewGrid(func(ctx context.Context, g *grid.Grid, _ *grid.Space[Seat]) error {
		u := processingunit.New("shop")
		carts := processingunit.Eventual[Cart](u, "carts") // first: it creates the journal
		journal := processingunit.Space[grid.Collision[Cart]](u, "carts-collisions")
		processingunit.Claim(u, journal, func(ctx context.Context, job *processingunit.Job[grid.Collision[Cart]]) error {
			if job.Value.Lost == nil {
				return nil
			}
			for _, item := range job.Value.Lost.Items { // put back what the losing cart had
				if err := carts.Change(ctx, job.Value.Key, grid.Insert("items", item), grid.OrCreate()); err != nil {
					return err
				}
			}
			return carts.Sync(ctx)
		}, processingunit.WorkOptions{})
		fmt.Println(u.Deploy(ctx, g))
		return nil
	})
	// Output: <nil>
}
