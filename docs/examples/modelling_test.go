package examples

import (
	"context"
	"errors"
	"fmt"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/processingunit"
)

type Customer struct {
	Name   string `grid:"name,key"`
	Credit int    `grid:"credit"`
}

type Rental struct {
	ID       int    `grid:"id,key"`
	Customer string `grid:"customer,routing"`
	Bike     string `grid:"bike,index"`
}

type Tariff struct {
	Bike  string `grid:"bike,key"`
	Cents int    `grid:"cents"`
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// A handler reaches the entries that share its routing value, and views. Other keys need HandleAcross.
func Example_modelling() {
	inNewGrid(func(ctx context.Context, g *grid.Grid, _ *grid.Space[Seat]) error {
		u := processingunit.New("bikes")
		customers := processingunit.Space[Customer](u, "customers")
		rentals := processingunit.Space[Rental](u, "rentals")
		tariffs := processingunit.View[Tariff](u, "tariffs", grid.ViewOptions{})

		rent := processingunit.Method[Rental, Customer]{Unit: "bikes", Name: "rent"}
		rent.Handle(u, func(ctx context.Context, tx *grid.Tx, r Rental) (Customer, error) {
			tariff, err := tariffs.Read(ctx, r.Bike) // from this member's memory
			if err != nil {
				return Customer{}, err
			}
			if err := rentals.In(tx).Write(r); err != nil {
				return Customer{}, err
			}
			return customers.In(tx).Change(r.Customer, grid.Add("credit", -tariff.Cents).Min(0))
		})

		type Gift struct {
			From  string `grid:"from,routing"`
			To    string `grid:"to"`
			Cents int    `grid:"cents"`
		}
		transfer := func(_ context.Context, tx *grid.Tx, gift Gift) (Customer, error) {
			if _, err := customers.In(tx).Change(gift.From, grid.Add("credit", -gift.Cents).Min(0)); err != nil {
				return Customer{}, err
			}
			return customers.In(tx).Change(gift.To, grid.Add("credit", gift.Cents))
		}
		give := processingunit.Method[Gift, Customer]{Unit: "bikes", Name: "give"}
		give.HandleAcross(u, transfer)

		confined := processingunit.Method[Gift, Customer]{Unit: "bikes", Name: "confined"}
		confined.Handle(u, transfer)
		if err := u.Deploy(ctx, g); err != nil {
			return err
		}
		must(customers.Write(ctx, Customer{"ann", 500}))
		must(customers.Write(ctx, Customer{"bob", 0}))
		must(tariffs.Space().Write(ctx, Tariff{"tandem", 300}))
		fmt.Println(must(rent.Call(ctx, g, Rental{17, "ann", "tandem"})))
		_, err := rent.Call(ctx, g, Rental{18, "ann", "tandem"})
		fmt.Println(errors.Is(err, grid.ErrRange), must(rentals.Count(ctx, nil)))
		_, err = confined.Call(ctx, g, Gift{"ann", "bob", 50})
		fmt.Println(err != nil, must(give.Call(ctx, g, Gift{"ann", "bob", 50})))

		rental, err := rentals.Read(ctx, grid.RoutedKey{Routing: "ann", Key: 17})
		fmt.Println(rental, must(rentals.Read(ctx, "{ann}17")))
		return err
	})
	// Output:
	// {ann 200}
	// true 1
	// true {bob 50}
	// {17 ann tandem} {17 ann tandem}
}
