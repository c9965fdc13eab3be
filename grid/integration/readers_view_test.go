package integration_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/source"
)

// A view never reports a row as missing because the reader has not loaded it yet, whether it was
// opened before the reader was added or during the load.
func TestViewOfLoadingSpace(t *testing.T) {
	t.Parallel()
	d := newDatabase(20)
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		frozen, thaw := make(chan struct{}), make(chan struct{})
		d.afterScan = func(context.Context) { close(frozen); <-thaw }
		g, ctx := c.Dial(), t.Context()
		early, err := grid.OpenView[row](ctx, g, "items", grid.ViewOptions{})
		must(t, err)
		add(t, g, followed)
		<-frozen
		must(t, early.Sync(ctx))
		short, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		for route, err := range map[string]error{
			"read":       second(early.Read(ctx, "19")),
			"count":      second(early.Count(ctx, nil)),
			"local read": second(openItems(t, c.Member(0)).ReadLocal(ctx, "19")),
			"open":       second(grid.OpenView[row](short, c.Dial(), "items", grid.ViewOptions{})),
		} {
			if !errors.Is(err, grid.ErrLoading) {
				t.Errorf("%s: %v", route, err)
			}
		}
		time.AfterFunc(time.Second, func() { close(thaw) })
		late, err := grid.OpenView[row](ctx, c.Member(1), "items", grid.ViewOptions{})
		must(t, err)
		d.commit(put(row{ID: "new"}))
		wait(t, g)
		for _, v := range []*grid.View[row]{early, late} {
			must(t, v.Sync(ctx))
			if n, err := v.Count(ctx, nil); n != 21 || err != nil {
				t.Errorf("a view has %d entries, want 21: %v", n, err)
			}
		}
	}, gridtest.WithConfig(d.configure))
}

// Rows that are loaded on a miss have no view, whichever comes first.
func TestNoViewOfRowsLoadedOnMiss(t *testing.T) {
	t.Parallel()
	d := newDatabase(2)
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		g, ctx, onMiss := c.Dial(), t.Context(), settings(source.OwnerDatabase, true, 0)
		_, err := g.CreateSpace(ctx, space.Definition{Name: "items", Shape: space.ShapeFields, Key: "id", Mode: space.Replicated})
		must(t, err)
		if err := g.AddReader(ctx, "other", "test", onMiss); !errors.Is(err, grid.ErrInvalid) {
			t.Errorf("a reader for a replicated space: %v", err)
		}
		must(t, g.DropSpace(ctx, "items"))

		openItems(t, g)
		early, err := grid.OpenView[row](ctx, g, "items", grid.ViewOptions{})
		must(t, err)
		add(t, g, onMiss)
		wait(t, g)
		c.Await("the end of the view", func() bool { return errors.Is(second(early.Read(ctx, "0")), grid.ErrInvalid) })
		if _, err := grid.OpenView[row](ctx, g, "items", grid.ViewOptions{}); !errors.Is(err, grid.ErrInvalid) {
			t.Errorf("a new view: %v", err)
		}
	}, gridtest.WithConfig(d.configure))
}
