package main

import (
	"testing"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/internal/admin/jobs"
	"github.com/spacegrid/spacegrid/processingunit"
)

// The function that an application gets for shared tables takes their rejections.
func TestRejectionsAreTaken(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		c.Deploy(func() *processingunit.Unit {
			u := newUnit()
			handleRejections(u)
			return u
		})
		ctx, g := t.Context(), c.Member(0)
		rows, err := grid.OpenSpace[Category](ctx, g, "categories")
		if err != nil {
			t.Fatal(err)
		}
		c.PauseTables()
		if err := g.Transact(ctx, func(tx *grid.Tx) error { return rows.In(tx).Write(Category{ID: 1}) }); err != nil {
			t.Fatal(err)
		}
		c.Reject("categories", 1)
		q, err := jobs.Open(ctx, g, "categories-rejected")
		if err != nil {
			t.Fatal(err)
		}
		c.Await("the end of the rejection's job", func() bool {
			l, err := q.List(ctx, jobs.Selection{Limit: 1})
			return err == nil && len(l.Jobs) == 0
		})
	})
}
