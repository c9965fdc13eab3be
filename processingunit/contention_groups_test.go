package processingunit_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/internal/network/wire"
	"github.com/spacegrid/spacegrid/internal/proof/groupstest"
	"github.com/spacegrid/spacegrid/processingunit"
)

type itemOrder struct {
	ID   string `grid:"id,key"`
	Item string `grid:"item,index"`
}

// runOnSlowGroups runs body with three groups, whose commits take some tens of milliseconds in virtual time. dial
// returns a remote handle.
func runOnSlowGroups(t *testing.T, body func(t *testing.T, c *gridtest.Cluster, dial func() *grid.Grid)) {
	t.Helper()
	var links *wire.Network
	slow := func(c *grid.Config) {
		links = wire.NewNetwork()
		c.Tune = func(n *cluster.NodeConfig) {
			n.Network.Listen, n.Network.Dial = links.Listen, links.Dialer(string(n.Name))
			for _, other := range []string{"m1", "m2", "m3"} {
				links.Delay(string(n.Name), other, 7*time.Millisecond)
			}
		}
	}
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		body(t, c, func() *grid.Grid {
			g := must(grid.DialWith(t.Context(), links.Dialer("client"), "m1:1"))
			t.Cleanup(func() { _ = g.Close() })
			return g
		})
	}, groupstest.PerMember, slow)
}

// A surge at a hot item across groups does not lower what is served: calls share commits although their deadlines are
// short and all differ, so hardly a run is wasted.
func TestASurgeAtAHotItemSharesCommits(t *testing.T) {
	runOnSlowGroups(t, func(t *testing.T, c *gridtest.Cluster, dial func() *grid.Grid) {
		var runs atomic.Int64
		c.Deploy(func() *processingunit.Unit {
			u := processingunit.New("carts")
			items, orders := processingunit.Space[counter](u, "counters"), processingunit.Space[itemOrder](u, "orders")
			addOne.Handle(u, func(_ context.Context, tx *grid.Tx, r cart) (int, error) {
				runs.Add(1)
				if _, err := items.In(tx).Change(r.First, grid.Add("n", 1), grid.OrCreate()); err != nil {
					return 0, err
				}
				return 0, orders.In(tx).Insert(&itemOrder{r.Order, r.First})
			})
			return u
		})
		g := dial()
		var calls atomic.Int64
		sell := func(callers int, patience func(call int64) time.Duration) int64 {
			var sold atomic.Int64
			var wg sync.WaitGroup
			end := time.Now().Add(1500 * time.Millisecond)
			for range callers {
				wg.Go(func() {
					for time.Now().Before(end) {
						call := calls.Add(1)
						ctx, cancel := context.WithTimeout(t.Context(), patience(call))
						if _, err := addOne.Call(ctx, g, cart{First: "hot", Order: fmt.Sprint("order", call)}); err == nil {
							sold.Add(1)
						} else {
							time.Sleep(50 * time.Millisecond)
						}
						cancel()
					}
				})
			}
			wg.Wait()
			return sold.Load()
		}
		const calm, surge = 32, 256
		before := sell(calm, func(int64) time.Duration { return 10 * time.Second })
		runs.Store(0)
		during := sell(surge, func(call int64) time.Duration { return time.Duration(300+call*37%500) * time.Millisecond })
		if during < 4*before || runs.Load() > during*5/4 {
			t.Errorf("%d callers got %d sales, and %d callers %d in %d runs", calm, before, surge, during, runs.Load())
		}
		orders := must(must(grid.OpenSpace[itemOrder](t.Context(), g, "orders")).Count(t.Context(), nil))
		wantCounts(t, g, map[string]int{"hot": int(orders)})
	})
}

// One call in ten for a hot key also uses another group. The key's queue pauses for it, so it runs twice, and the others once.
func TestRareCallsAcrossGroupsWasteNoBatches(t *testing.T) {
	runOnSlowGroups(t, func(t *testing.T, c *gridtest.Cluster, dial func() *grid.Grid) {
		var runs atomic.Int64
		c.Deploy(func() *processingunit.Unit {
			u := processingunit.New("carts")
			counters := processingunit.Space[counter](u, "counters")
			addOne.Handle(u, func(_ context.Context, tx *grid.Tx, r cart) (int, error) {
				runs.Add(1)
				return r.run(tx, counters)
			})
			return u
		})
		const callers, calls, rare = 16, 20, 10
		g, want := dial(), map[string]int{"hot": callers * calls}
		var wg sync.WaitGroup
		for caller := range callers {
			carts := make([]cart, calls)
			for i := range carts {
				if carts[i].First = "hot"; (caller+i)%rare == 0 {
					for n := range 4 {
						name := fmt.Sprint(caller, "-", i, "-", n)
						carts[i].Rest, want[name] = append(carts[i].Rest, name), 1
					}
				}
			}
			wg.Go(func() {
				for _, r := range carts {
					if _, err := addOne.Call(t.Context(), g, r); err != nil {
						t.Error(err)
					}
				}
			})
		}
		wg.Wait()
		if runs.Load() > callers*calls*5/4 {
			t.Errorf("%d calls took %d runs", callers*calls, runs.Load())
		}
		wantCounts(t, g, want)
	})
}

// Calls across groups that hang stop the queue of their key once, and not each in turn.
func TestHangingCallsAcrossGroupsStopAQueueOnce(t *testing.T) {
	runOnSlowGroups(t, func(t *testing.T, c *gridtest.Cluster, dial func() *grid.Grid) {
		released := make(chan struct{})
		c.Deploy(func() *processingunit.Unit {
			u := processingunit.New("carts")
			counters := processingunit.Space[counter](u, "counters")
			addOne.Handle(u, func(_ context.Context, tx *grid.Tx, r cart) (int, error) {
				n, err := r.run(tx, counters)
				if err == nil && len(r.Rest) > 0 {
					<-released
				}
				return n, err
			})
			return u
		})
		const callers, calls, hanging = 16, 20, 8
		g, began := dial(), time.Now()
		var local, across sync.WaitGroup
		for caller := range callers {
			local.Go(func() {
				for i := range calls {
					if caller < hanging && i == calls/2 {
						r := cart{First: "hot"}
						for n := range 20 {
							r.Rest = append(r.Rest, fmt.Sprint(caller, "-", n))
						}
						across.Go(func() { _, _ = addOne.Call(t.Context(), g, r) }) // it may run out of time
					}
					if _, err := addOne.Call(t.Context(), g, cart{First: "hot"}); err != nil {
						t.Error(err)
					}
				}
			})
		}
		local.Wait()
		if took := time.Since(began); took > 4*time.Second {
			t.Errorf("the calls within the group took %v", took)
		}
		close(released)
		across.Wait()
	})
}

// Transactions and calls that search all groups, and each insert a match, take turns instead of aborting each other. Every
// one has seen all inserts before its own.
func TestSearchersAcrossGroupsTakeTurns(t *testing.T) {
	const handles, each = 8, 4
	runOnSlowGroups(t, func(t *testing.T, c *gridtest.Cluster, dial func() *grid.Grid) {
		var runs atomic.Int64
		insert := func(tx *grid.Tx, orders *grid.Space[itemOrder], id string) (int, error) {
			runs.Add(1)
			found, err := orders.In(tx).Query(grid.Template{"item": "hot"})
			if err != nil {
				return 0, err
			}
			return len(found), orders.In(tx).Write(itemOrder{id, "hot"})
		}
		c.Deploy(func() *processingunit.Unit {
			u := processingunit.New("carts")
			orders := processingunit.Space[itemOrder](u, "orders")
			addOne.Handle(u, func(_ context.Context, tx *grid.Tx, r cart) (int, error) { return insert(tx, orders, r.First) })
			return u
		})
		var seen [handles * each]atomic.Int32
		var wg sync.WaitGroup
		for i := range handles {
			g := dial()
			orders := must(grid.OpenSpace[itemOrder](t.Context(), g, "orders"))
			wg.Go(func() {
				for n := range each {
					var had int
					var err error
					if id := fmt.Sprint(i, "-", n); i%2 == 0 {
						had, err = addOne.Call(t.Context(), g, cart{First: id})
					} else {
						err = g.Transact(t.Context(), func(tx *grid.Tx) (err error) {
							had, err = insert(tx, orders, id)
							return err
						})
					}
					if err != nil || seen[had].Add(1) != 1 {
						t.Errorf("insert %d of handle %d has found %d orders, which no other may: %v", n, i, had, err)
					}
				}
			})
		}
		wg.Wait()
		// A call makes up to four runs before it has the lock: on its group's memory, two that are routed, and one in Transact.
		if runs.Load() > 5*handles*each {
			t.Errorf("%d runs for %d inserts", runs.Load(), handles*each)
		}
	})
}
