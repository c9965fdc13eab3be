package integration_test

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/internal/status/overview"
)

type price struct {
	ID    string `grid:"id,key"`
	Shop  string `grid:"shop,index"`
	Cents int    `grid:"cents"`
}

type cart struct {
	ID     string   `grid:"id,key"`
	Owner  string   `grid:"owner,index"`
	Note   string   `grid:"note"`
	Visits int      `grid:"visits"`
	Tags   []string `grid:"tags"`
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// value returns a function that ends the test at an error, so that a call can be its only argument.
func value[T any](v T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		check(t, err)
		return v
	}
}

func errorOf[T any](_ T, err error) error { return err }

func within(t *testing.T, d time.Duration) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

func openPrices(t *testing.T, g *grid.Grid, o grid.ViewOptions) *grid.View[price] {
	t.Helper()
	return value(grid.OpenView[price](within(t, time.Minute), g, "prices", o))(t)
}

func openCarts(t *testing.T, g *grid.Grid) *grid.Eventual[cart] {
	t.Helper()
	return value(grid.OpenEventual[cart](within(t, time.Minute), g, "carts"))(t)
}

// content returns what a query yields, as text by key.
func content[T any](t *testing.T, query func(func(T, error) bool), key func(T) string) map[string]string {
	t.Helper()
	all := map[string]string{}
	for v, err := range query {
		check(t, err)
		all[key(v)] = fmt.Sprint(v)
	}
	return all
}

// converged waits until all views show the same carts as a linearizable scan, and returns those.
func converged(t *testing.T, c *gridtest.Cluster, views ...*grid.Eventual[cart]) map[string]string {
	t.Helper()
	key := func(c cart) string { return c.ID }
	for _, v := range views {
		check(t, v.Sync(within(t, time.Minute)))
	}
	carts := value(grid.OpenSpace[cart](t.Context(), c.Dial(), "carts"))(t)
	want := content(t, carts.Query(t.Context(), nil), key)
	for i, v := range views {
		c.Await(fmt.Sprintf("view %d equals the space", i), func() bool { return maps.Equal(content(t, v.Query(t.Context(), nil), key), want) })
	}
	return want
}

func collisions(t *testing.T, g *grid.Grid) (all []grid.Collision[cart]) {
	t.Helper()
	journal := value(grid.OpenSpace[grid.Collision[cart]](t.Context(), g, "carts-collisions"))(t)
	for c, err := range journal.Query(t.Context(), nil) {
		check(t, err)
		all = append(all, c)
	}
	return all
}

func statsOf(t *testing.T, g *grid.Grid) overview.SpaceView {
	t.Helper()
	var all []overview.SpaceView
	check(t, json.Unmarshal(value(g.Node().Inspect(t.Context(), "views"))(t), &all))
	if len(all) != 1 {
		t.Fatalf("the member has %d views", len(all))
	}
	return all[0]
}
