package integration_test

import (
	"fmt"
	"testing"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/internal/proof/accesstest"
)

// A query reads one partition if its filter fixes the routing field, and finds the same entries either way.
func TestAQueryForARoutingValueReadsOnePartition(t *testing.T) {
	type visit struct {
		ID   string `grid:"id,key"`
		Shop int    `grid:"shop,routing"`
	}
	const shops, visitsEach, partitions = 10, 3, 16
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		g := c.Member(0)
		visits, err := grid.OpenSpace[visit](t.Context(), g, "visits")
		accesstest.Must(t, err)
		for i := range shops * visitsEach {
			_, err := visits.Write(t.Context(), visit{ID: fmt.Sprint("v", i), Shop: i % shops})
			accesstest.Must(t, err)
		}
		for where, want := range map[string]struct{ shops, partitions int }{
			"shop = 7": {1, 1}, "shop in (7, 8)": {2, partitions}, "shop in (7.0, 8)": {2, partitions}, "shop < 3": {3, partitions},
		} {
			found := 0
			for _, err := range visits.Query(t.Context(), grid.Where(where)) {
				accesstest.Must(t, err)
				found++
			}
			plan, err := g.Explain(t.Context(), "visits", grid.Where(where), 0, false)
			if err != nil || found != want.shops*visitsEach || plan.Partitions != want.partitions {
				t.Errorf("%s: %d entries in %d partitions, %v", where, found, plan.Partitions, err)
			}
		}
	}, func(c *grid.Config) { c.Partitions, c.Groups = partitions, 3 })
}
