package integration_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/spaceclear"
)

// The spaces of readers and of the grid itself are refused, with a way out.
func TestCheck(t *testing.T) {
	for want, def := range map[string]space.Definition{
		"own state":          {Name: "spacegrid.tasks"},
		"truncate the table": {Name: "a", Source: space.Source{Reader: "r", ReadOnly: true}},
		"take the entries":   {Name: "a", Source: space.Source{Reader: "r"}},
	} {
		if err := spaceclear.Check(&def); !errors.Is(err, grid.ErrConflict) || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %s", err, want)
		}
	}
}

// A space of several pages is cleared on three members, and an open view follows.
func TestClearKeepsViews(t *testing.T) {
	type item struct {
		ID int `grid:"id,key"`
	}
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		ctx, g := t.Context(), c.Dial()
		check := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		view, err := grid.OpenView[item](ctx, c.Member(1), "items", grid.ViewOptions{})
		check(err)
		def, err := g.Describe(ctx, "items")
		check(err)
		const items = 1200
		for id := range items {
			_, err := view.Space().Write(ctx, item{id})
			check(err)
		}
		if o, err := spaceclear.Clear(ctx, g, &def); err != nil || o != (spaceclear.Outcome{Removed: items}) {
			t.Errorf("%+v, %v", o, err)
		}
		_, err = view.Space().Write(ctx, item{1})
		check(errors.Join(err, view.Sync(ctx)))
		if n, err := view.Count(ctx, nil); n != 1 || err != nil {
			t.Errorf("the view has %d entries: %v", n, err)
		}
	}, gridtest.WithConfig(func(c *grid.Config) { c.Partitions = 2 }))
}
