package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/processingunit"
)

type price struct {
	Item  string `grid:"item,key"`
	Cents int    `grid:"cents"`
}

type order struct {
	ID    string `grid:"id,key"`
	Buyer string `grid:"buyer"`
	Cents int    `grid:"cents"`
}

type account struct {
	Name  string `grid:"name,key"`
	Cents int    `grid:"cents"`
}

// addShop adds the route POST /buy/{buyer}/{id}, which answers with the label. It reads the price from a view, and
// calls a method that stores an order and moves the money from the buyer's account to "till". The method does not look
// for an earlier order, so a call that took effect twice would show in the accounts.
func addShop(u *processingunit.Unit, label *string) {
	prices := processingunit.View[price](u, "shop-prices", grid.ViewOptions{})
	orders, accounts := processingunit.Space[order](u, "shop-orders"), processingunit.Space[account](u, "shop-accounts")
	u.OnReady(func(ctx context.Context) error {
		_, err := prices.Space().Write(ctx, price{"ticket", 250})
		return err
	})
	buy := processingunit.Method[order, order]{Unit: "app", Name: "buy"}
	buy.HandleAcross(u, func(_ context.Context, tx *grid.Tx, o order) (order, error) {
		for name, cents := range map[string]int{o.Buyer: -o.Cents, "till": o.Cents} {
			a, err := accounts.In(tx).Read(name)
			if err != nil && !errors.Is(err, grid.ErrNotFound) {
				return o, err
			}
			if err := accounts.In(tx).Write(account{name, a.Cents + cents}); err != nil {
				return o, err
			}
		}
		return o, orders.In(tx).Write(o)
	})
	u.HTTP("POST /buy/{buyer}/{id}", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		p, err := prices.Read(r.Context(), "ticket")
		if err == nil {
			_, err = buy.Call(r.Context(), u.Grid(), order{r.PathValue("id"), r.PathValue("buyer"), p.Cents})
		}
		if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		fmt.Fprint(w, *label)
	}))
}
