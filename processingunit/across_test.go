package processingunit_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/internal/proof/groupstest"
	"github.com/spacegrid/spacegrid/processingunit"
)

// cart adds one to several counters, in the given order.
type cart struct {
	First string        `grid:"first,routing"`
	Rest  []string      `grid:"rest"`
	Order string        `grid:"order"` // a counter that is written without a read
	Limit int           `grid:"limit"` // of the first counter; 0 is none
	Takes time.Duration `grid:"takes"`
}

var (
	checkout = processingunit.Method[cart, int]{Unit: "carts", Name: "checkout"}
	addOne   = processingunit.Method[cart, int]{Unit: "carts", Name: "add"}
)

func (r cart) run(tx *grid.Tx, counters *grid.Space[counter]) (first int, err error) {
	for i, name := range append([]string{r.First}, r.Rest...) {
		c, err := counters.In(tx).Change(name, grid.OrCreate(), grid.Add("n", 1))
		if err != nil {
			return 0, err
		}
		if i == 0 {
			first = c.N
		}
	}
	if r.Order != "" {
		if err := counters.In(tx).Write(counter{Name: r.Order, N: 1}); err != nil {
			return 0, err
		}
	}
	if time.Sleep(r.Takes); r.Limit > 0 && first > r.Limit {
		return 0, errEnough
	}
	return first, nil
}

func carts() *processingunit.Unit {
	u := processingunit.NewWith("carts", processingunit.Config{Timeout: time.Second})
	counters := processingunit.Space[counter](u, "counters")
	serve := func(_ context.Context, tx *grid.Tx, r cart) (int, error) { return r.run(tx, counters) }
	checkout.HandleAcross(u, serve)
	addOne.Handle(u, serve)
	return u
}

func wantCounts(t *testing.T, g *grid.Grid, want map[string]int) {
	t.Helper()
	counters := must(grid.OpenSpace[counter](t.Context(), g, "counters"))
	for name, n := range want {
		if c, err := counters.Read(t.Context(), name); c.N != n {
			t.Errorf("%s is %d, want %d (%v)", name, c.N, n, err)
		}
	}
}

// A handler across partitions takes effect exactly once for each call, although its member is killed.
func TestHandlersAcrossPartitionsCountOnce(t *testing.T) {
	const callers, each = 40, 5
	groupstest.RunBoth(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		c.Deploy(carts)
		g := c.Dial()
		must(checkout.Call(t.Context(), g, cart{First: "z"}))
		for i := range 3 {
			c.Slow(i, time.Millisecond)
		}
		var sum atomic.Int64
		var wg sync.WaitGroup
		for i := range callers {
			wg.Go(func() {
				for range each {
					n, err := checkout.Call(t.Context(), g, cart{First: "a", Rest: []string{"b", fmt.Sprint("own", i)}})
					if sum.Add(int64(n)); err != nil {
						t.Error(err)
					}
				}
			})
		}
		c.Await("some calls", func() bool { return sum.Load() > 0 })
		c.Kill(c.Leader("a"))
		wg.Wait()
		const all = callers * each
		if sum.Load() != all*(all+1)/2 {
			t.Errorf("the responses add up to %d: not each of 1 to %d was given once", sum.Load(), all)
		}
		wantCounts(t, g, map[string]int{"a": all, "b": all, "own0": each, "own39": each})
	})
}

// Request ids, refusals and timeouts work across partitions as they do within one.
func TestOutcomesOfAHandlerAcrossPartitions(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		c.Deploy(carts)
		g, ctx := c.Dial(), t.Context()
		r := cart{First: "a", Rest: []string{"b"}, Order: "c", Limit: 1}
		for range 2 {
			if n, err := checkout.CallOnce(ctx, g, "first", r); n != 1 || err != nil {
				t.Errorf("with an id: %d, %v", n, err)
			}
			if _, err := checkout.CallOnce(ctx, g, "second", r); !errors.Is(err, errEnough) {
				t.Errorf("a refusal with an id: %v", err)
			}
			if _, err := checkout.Call(ctx, g, r); !errors.Is(err, errEnough) {
				t.Errorf("a refusal: %v", err)
			}
		}
		_, err := checkout.CallOnce(ctx, g, "first", cart{First: "a"})
		if refusal, ok := errors.AsType[*grid.HandlerError](err); !ok || refusal.Code != "id-reused" {
			t.Errorf("another request under the id: %v", err)
		}
		_, err = checkout.Call(ctx, g, cart{First: "a", Rest: r.Rest, Takes: 2 * time.Second})
		if refusal, ok := errors.AsType[*grid.HandlerError](err); !ok || refusal.Code != "timeout" {
			t.Errorf("a slow run: %v", err)
		}
		time.Sleep(5 * time.Second)
		wantCounts(t, g, map[string]int{"a": 1, "b": 1, "c": 1})
	})
}

// Every kind of writer gets its turn at two hot keys, which they take in opposite orders.
func TestNobodyStarvesAtHotKeys(t *testing.T) {
	groupstest.RunBoth(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		c.Deploy(carts)
		for i := range 3 {
			c.Slow(i, 2*time.Millisecond)
		}
		ctx := t.Context()
		transact := func(r cart) func(*grid.Grid, *grid.Space[counter]) error {
			return func(g *grid.Grid, counters *grid.Space[counter]) error {
				return g.Transact(ctx, func(tx *grid.Tx) error { _, err := r.run(tx, counters); return err })
			}
		}
		call := func(m processingunit.Method[cart, int], r cart) func(*grid.Grid, *grid.Space[counter]) error {
			return func(g *grid.Grid, _ *grid.Space[counter]) error { _, err := m.Call(ctx, g, r); return err }
		}
		ab, ba := cart{First: "a", Rest: []string{"b"}}, cart{First: "b", Rest: []string{"a"}}
		var as, bs atomic.Int64
		var wg sync.WaitGroup
		end := time.Now().Add(2 * time.Second)
		for _, x := range []struct {
			name    string
			callers int
			b       int64 // what a call adds to b
			most    time.Duration
			do      func(*grid.Grid, *grid.Space[counter]) error
		}{
			{"a, b", 4, 1, time.Second, transact(ab)},
			{"b, a", 4, 1, time.Second, transact(ba)},
			{"slow", 1, 1, 2 * time.Second, transact(cart{First: "a", Rest: ab.Rest, Takes: 120 * time.Millisecond})},
			{"handler", 4, 0, time.Second, call(addOne, cart{First: "a"})},
			{"handler across", 4, 1, time.Second, call(checkout, ba)},
			{"plain", 4, 0, time.Second, func(_ *grid.Grid, counters *grid.Space[counter]) error {
				_, err := counters.Change(ctx, "a", grid.OrCreate(), grid.Add("n", 1))
				return err
			}},
		} {
			g := c.Dial()
			counters := must(grid.OpenSpace[counter](ctx, g, "counters"))
			for range x.callers {
				wg.Go(func() {
					for began := time.Now(); began.Before(end); began = time.Now() {
						if err := x.do(g, counters); err != nil || time.Since(began) > x.most {
							t.Errorf("%s: %v after %v", x.name, err, time.Since(began))
							return
						}
						as.Add(1)
						bs.Add(x.b)
					}
				})
			}
		}
		wg.Wait()
		wantCounts(t, c.Dial(), map[string]int{"a": int(as.Load()), "b": int(bs.Load())})
	})
}
