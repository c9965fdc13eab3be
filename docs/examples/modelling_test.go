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
	ID       string `grid:"id,key"`
	Customer string `grid:"customer,index"`
	Bike     string `grid:"bike"`
}

type Rent struct {
	Customer string `grid:"customer,key"`
	Bike     string `grid:"bike"`
}

type Tariff struct {
	Bike  string `grid:"bike,key"`
	Cents int    `grid:"cents"`
}

type Trip struct {
	ID       int    `grid:"id,key"`
	Customer string `grid:"customer,routing"`
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// A method searches a whole space, and writes an entry with a drawn id. A refusal leaves nothing behind.
func Example_modelling() {
	inNewGrid(func(ctx context.Context, g *grid.Grid, _ *grid.Space[Seat]) error {
		u := processingunit.New("bikes")
		customers := processingunit.Space[Customer](u, "customers")
		rentals := processingunit.Space[Rental](u, "rentals")
		tariffs := processingunit.View[Tariff](u, "tariffs", grid.ViewOptions{})

		rent := processingunit.Method[Rent, Customer]{Unit: "bikes", Name: "rent"}
		rent.Handle(u, func(ctx context.Context, tx *grid.Tx, r Rent) (Customer, error) {
			tariff, err := tariffs.Read(ctx, r.Bike) // from this process's memory
			if err != nil {
				return Customer{}, err
			}
			rented, err := rentals.In(tx).Query(grid.Template{"customer": r.Customer})
			if err != nil {
				return Customer{}, err
			}
			if len(rented) >= 2 {
				return Customer{}, processingunit.Refuse("%s has two bikes", r.Customer)
			}
			if err := rentals.In(tx).Write(Rental{ID: tx.NewUUID(), Customer: r.Customer, Bike: r.Bike}); err != nil {
				return Customer{}, err
			}
			return customers.In(tx).Change(r.Customer, grid.Add("credit", -tariff.Cents).Min(0))
		})
		if err := u.Deploy(ctx, g); err != nil {
			return err
		}
		must(customers.Write(ctx, Customer{"ann", 1000}))
		must(customers.Write(ctx, Customer{"bob", 0}))
		must(tariffs.Space().Write(ctx, Tariff{"tandem", 300}))
		fmt.Println(must(rent.Call(ctx, g, Rent{"ann", "tandem"})), must(rent.Call(ctx, g, Rent{"ann", "tandem"})))
		_, err := rent.Call(ctx, g, Rent{"ann", "tandem"})
		refusal, _ := errors.AsType[*grid.HandlerError](err)
		fmt.Println(refusal.Message)
		_, err = rent.Call(ctx, g, Rent{"bob", "tandem"})
		fmt.Println(errors.Is(err, grid.ErrRange), must(rentals.Count(ctx, nil)))
		return nil
	})
	// Output:
	// {ann 700} {ann 400}
	// ann has two bikes
	// true 2
}

// A routing field is part of the key.
func Example_routing() {
	inNewGrid(func(ctx context.Context, g *grid.Grid, _ *grid.Space[Seat]) error {
		trips := must(grid.OpenSpace[Trip](ctx, g, "trips"))
		must(trips.Write(ctx, Trip{17, "ann"}))
		trip, err := trips.Read(ctx, grid.RoutedKey{Routing: "ann", Key: 17})
		fmt.Println(trip, must(trips.Read(ctx, "{ann}17")))
		return err
	})
	// Output:
	// {17 ann} {17 ann}
}
