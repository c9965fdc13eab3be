//go:build unix

package integration_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/processingunit"
)

var storedEntries = flag.Int("entries", 0, "the entries with which BenchmarkSale fills each space first")

type sale struct {
	Item  int `grid:"item,routing"`
	Order int
	Space string
}

// BenchmarkSale reports the processor time of three members and their caller for a sale, which lowers the stock of an item and
// writes an entry. Rounds with and without a unique constraint on that entry take turns. The figures are medians.
func BenchmarkSale(b *testing.B) {
	const items, callers, salesOfRound = 4096, 256, 20_000
	sell, c := processingunit.Method[sale, bool]{Unit: "shop", Name: "sell"}, gridtest.New(b, 3)
	c.Deploy(func() *processingunit.Unit {
		u := processingunit.New("shop")
		stock := processingunit.Space[customerOrder](u, "stock")
		spaces := map[string]*grid.Space[customer]{"plain": processingunit.Space[customer](u, "plain"), "unique": processingunit.Space[customer](u, "unique")}
		sell.Handle(u, func(_ context.Context, tx *grid.Tx, s sale) (bool, error) {
			_, err := stock.In(tx).Change(s.Item, grid.Add("qty", -1), grid.OrCreate())
			return true, errors.Join(err, spaces[s.Space].In(tx).Write(customer{ID: s.Order, Email: fmt.Sprint(s.Order, "@example.org")}))
		})
		return u
	})
	g := c.Dial()
	for _, name := range []string{"plain", "unique"} {
		s := mustGet(grid.OpenSpace[customer](b.Context(), c.Member(0), name))
		inParallel(8, *storedEntries/1000, func(block int) {
			mustGet(0, c.Member(0).Transact(b.Context(), func(tx *grid.Tx) (err error) {
				for id := block * 1000; id < (block+1)*1000; id++ {
					err = errors.Join(err, s.In(tx).Write(customer{ID: -id, Email: fmt.Sprint(-id)}))
				}
				return err
			}))
		})
	}
	begun := time.Now()
	mustGet(g.AlterSpace(b.Context(), "unique", grid.Alteration{AddConstraints: []space.Constraint{uniqueEmail}}))
	verified := time.Since(begun)
	var orders atomic.Int64
	round := func(name string) float64 {
		before := processorTime(b)
		inParallel(callers, salesOfRound, func(i int) { mustGet(sell.Call(b.Context(), g, sale{i % items, int(orders.Add(1)), name})) })
		return float64((processorTime(b) - before).Microseconds()) / salesOfRound
	}
	var plain, ratios []float64
	for b.Loop() {
		without := round("plain")
		plain, ratios = append(plain, without), append(ratios, round("unique")/without)
	}
	b.ReportMetric(slices.Sorted(slices.Values(plain))[len(plain)/2], "µs/plain-sale")
	b.ReportMetric(slices.Sorted(slices.Values(ratios))[len(ratios)/2], "unique/plain")
	b.ReportMetric(verified.Seconds(), "s/verification")
}

// inParallel calls f for 0 to n-1, on the given number of goroutines.
func inParallel(goroutines, n int, f func(int)) {
	var next atomic.Int64
	var wg sync.WaitGroup
	for range goroutines {
		wg.Go(func() {
			for i := int(next.Add(1)) - 1; i < n; i = int(next.Add(1)) - 1 {
				f(i)
			}
		})
	}
	wg.Wait()
}
