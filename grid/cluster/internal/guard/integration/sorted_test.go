package integration_test

import (
	"slices"
	"testing"

	"github.com/spacegrid/spacegrid/grid"
)

// A user's sorted pages and their cursors depend only on the keys that the user may read.
func TestSortedPagesShowNoHiddenKey(t *testing.T) {
	eachFace(t, func(c *closed) {
		type row struct {
			ID string `grid:"id,key"`
			N  int    `grid:"n,ordered"`
		}
		rows, err := grid.OpenSpace[row](c.Context(), c.root, "rows")
		must(c, err)
		for n, id := range []string{"x:1", "mine:1", "x:2", "mine:2", "mine:3", "x:3"} {
			must(c, failure(rows.Write(c.Context(), row{id, n})))
		}
		ctx, g := c.user("ann", "read:rows:mine:*")
		var got []string
		for o, more := (grid.QueryOptions{OrderBy: "-n", Limit: 1}), true; more && len(got) < 9; more = o.After != "" {
			page, err := g.QueryPage(ctx, "rows", nil, o)
			must(c, err)
			got, o.After = append(got, string(page.Values[0].Key)), page.Next
		}
		if !slices.Equal(got, []string{"mine:3", "mine:2", "mine:1"}) {
			c.Error(got)
		}
		ctx, g = c.user("bob", "read:default")
		if _, err := g.QueryPage(ctx, "rows", nil, grid.QueryOptions{OrderBy: "n"}); err == nil {
			c.Error("a user without a rule reads a page")
		}
	})
}
