package integration_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
)

// TestClosedGridSaysSo: a call after Close fails immediately instead of timing out.
func TestClosedGridSaysSo(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		for _, x := range []struct {
			name string
			g    *grid.Grid
		}{{"a client", c.Dial()}, {"a member", c.Member(0)}} {
			name, g := x.name, x.g
			seats, err := grid.OpenSpace[seat](t.Context(), g, "seats")
			must(t, err)
			must(t, g.Close())
			began := time.Now()
			write := func(ctx context.Context) error { _, err := seats.Write(ctx, seat{ID: "s1"}); return err }
			read := func(ctx context.Context) error { _, err := seats.Read(ctx, "s1"); return err }
			query := func(ctx context.Context) error {
				for _, err := range seats.Query(ctx, nil) {
					return err
				}
				return nil
			}
			take := func(ctx context.Context) error {
				_, err := seats.TakeMatch(ctx, nil, grid.Wait(time.Minute))
				return err
			}
			watch := func(ctx context.Context) error {
				w, err := g.Watch(ctx, "seats", grid.WatchOptions{})
				if err != nil {
					return err
				}
				for _, err := range w.Events(ctx) {
					return err
				}
				return nil
			}
			create := func(ctx context.Context) error { _, err := grid.OpenSpace[seat](ctx, g, "halls"); return err }
			for what, do := range map[string]func(context.Context) error{
				"a write": write, "a read": read, "a query": query, "a take that waits": take, "a watch": watch, "a new space": create,
			} {
				if err := do(t.Context()); !errors.Is(err, grid.ErrClosed) {
					t.Errorf("%s, closed: %s ends with %v", name, what, err)
				}
			}
			if took := time.Since(began); took > time.Second {
				t.Errorf("%s, closed: it took %v to say so", name, took)
			}
		}
	})
}
