// Command service is the program of docs/services.md.
package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/member"
	"github.com/spacegrid/spacegrid/processingunit"
)

type price struct {
	Item  string `grid:"item,key"`
	Cents int    `grid:"cents"`
}

type visitCount struct {
	Item  string `grid:"item,key"`
	Count int    `grid:"count"`
}

type ask struct {
	Item string `grid:"item"`
}

var (
	quote     = processingunit.Service[ask, price]{Unit: "shop", Name: "quote"}
	errNoItem = processingunit.Refusal("no-item")
)

func main() {
	u := processingunit.NewWith("shop", processingunit.Config{Runs: 64, Version: "1.0"})
	prices := processingunit.View[price](u, "prices", grid.ViewOptions{})
	visits := processingunit.Eventual[visitCount](u, "visits")

	quote.Handle(u, func(ctx context.Context, a ask) (price, error) {
		p, err := prices.Read(ctx, a.Item) // from this process's memory
		if errors.Is(err, grid.ErrNotFound) {
			return p, errNoItem
		} else if err != nil {
			return p, err
		}
		return p, visits.Change(ctx, a.Item, grid.Add("count", 1), grid.OrCreate())
	})

	addTypedRoutes(u)

	u.HTTP("GET /items/{id}", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch p, err := prices.Read(r.Context(), r.PathValue("id")); {
		case errors.Is(err, grid.ErrNotFound):
			http.NotFound(w, r)
		case err != nil:
			http.Error(w, "try again later", http.StatusServiceUnavailable)
		default:
			fmt.Fprintf(w, "%d cents\n", p.Cents)
		}
	}))

	popular := processingunit.Structure(u, grid.SortedOf[string], "boards", "popular")
	votes := processingunit.RateLimit(u, "votes", grid.Rate{Count: 5, Per: time.Hour})
	u.HTTP("POST /items/{id}/votes", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		a, err := votes.Allow(r.Context(), r.PathValue("id"), 1)
		if a.Allowed {
			_, err = popular.Add(r.Context(), r.PathValue("id"), 1)
		}
		switch {
		case err != nil:
			http.Error(w, "try again later", http.StatusServiceUnavailable)
		case !a.Allowed:
			http.Error(w, "too many votes", http.StatusTooManyRequests)
		}
	}))

	u.Needs("write:prices")
	u.OnReady(func(ctx context.Context) error {
		_, err := prices.Space().Write(ctx, price{Item: "tea", Cents: 350})
		return err
	})
	member.Main(u)
}
