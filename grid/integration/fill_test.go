package integration_test

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/proof/groupstest"
)

// numbered creates a space with n entries, each with its number and that modulo 10.
func numbered(t *testing.T, g *grid.Grid, def space.Definition, n int, key func(int) string) {
	t.Helper()
	def, err := g.CreateSpace(t.Context(), def)
	if err != nil {
		t.Fatal(err)
	}
	b := g.NewBatch()
	for i := range n {
		b.Do(space.Op{Code: space.OpWrite, Space: def.ID, Key: []byte(key(i)), Kind: grid.Fields, Value: stored(t, map[string]any{"n": i, "lane": i % 10})})
	}
	if err := g.Run(t.Context(), b); err != nil {
		t.Fatal(err)
	}
}

// A limit is filled from all partitions, with each entry once, even under concurrent takes.
func TestLimitsAreFilled(t *testing.T) {
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		ctx, g := t.Context(), c.Dial()
		numbered(t, g, space.Definition{Name: "rows"}, 300, func(i int) string { return fmt.Sprint(i) })
		count := func(condition string) int {
			es, _ := g.ReadMatch(ctx, "rows", grid.Where(condition), grid.ReadOptions{Limit: 1000})
			return len(es)
		}
		for _, limit := range []int{2, 77, 299, 1000} {
			field := fmt.Sprint("seen", limit)
			es, err := g.ChangeMatch(ctx, "rows", nil, limit, grid.Add(field, 1))
			if want := min(limit, 300); err != nil || len(es) != want || count(field+" = 1") != want {
				t.Errorf("limit %d: %d changed, %d of them once, %v", limit, len(es), count(field+" = 1"), err)
			}
		}
		es, err := g.ChangeMatch(ctx, "rows", grid.Where("n >= 0"), 1000, grid.Add("n", 0).Max(298), grid.Set("partly", true))
		if errors.Is(err, grid.ErrPartial) != (len(es) > 0) || errors.Is(err, grid.ErrRange) != (len(es) == 0) || count("partly") != len(es) {
			t.Errorf("one entry refuses: %d told of, %d changed, %v", len(es), count("partly"), err)
		}
		if len(es) > 0 && strings.Contains(err.Error(), "nothing was changed") {
			t.Errorf("%d entries were changed, but the error is %v", len(es), err)
		}

		var taken sync.Map
		var wg sync.WaitGroup
		for range 6 {
			wg.Go(func() {
				es, err := g.TakeMatch(ctx, "rows", nil, grid.TakeOptions{Limit: 50})
				if err != nil || len(es) != 50 {
					t.Errorf("%d taken, %v", len(es), err)
				}
				for _, e := range es {
					if _, twice := taken.LoadOrStore(string(e.Key), true); twice {
						t.Errorf("%s was taken twice", e.Key)
					}
				}
			})
		}
		wg.Wait()

		numbered(t, g, space.Definition{Name: "lanes", Group: "lane", Routing: "lane"}, 200, func(i int) string { return fmt.Sprintf("{%d}%d", i%10, i) })
		cs, err := g.ClaimMatch(ctx, "lanes", nil, grid.ClaimOptions{Limit: 15, Lease: time.Minute})
		if err != nil || len(cs) != 10 {
			t.Errorf("%d claims in 10 groups, %v", len(cs), err)
		}
		for _, c := range cs {
			if n, _ := c.Entry.Field("n"); n.(int64) >= 10 {
				t.Errorf("%s is not the first of its group", c.Entry.Key)
			}
		}

		const many = space.MaxOps + 10
		numbered(t, g, space.Definition{Name: "heap"}, many, func(i int) string { return fmt.Sprint("{t}", i) })
		if es, err := g.TakeMatch(ctx, "heap", nil, grid.TakeOptions{Limit: many}); err != nil || len(es) != many {
			t.Errorf("%d of one partition, %v", len(es), err)
		}
	}, groupstest.PerMember)
}
