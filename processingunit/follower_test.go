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

// cartRuns counts the runs of the handlers of carts on each member.
type cartRuns [7]atomic.Int64

func (runs *cartRuns) deploy(t *testing.T, c *gridtest.Cluster, members ...int) {
	t.Helper()
	for _, member := range members {
		u := processingunit.NewWith("carts", processingunit.Config{Timeout: time.Second})
		counters := processingunit.Space[counter](u, "counters")
		serve := func(_ context.Context, tx *grid.Tx, r cart) (int, error) {
			runs[member].Add(1)
			return r.run(tx, counters)
		}
		checkout.HandleAcross(u, serve)
		addOne.Handle(u, serve)
		if err := u.Deploy(t.Context(), c.Member(member)); err != nil {
			t.Fatal(err)
		}
	}
}

func (runs *cartRuns) sum() (n int64) {
	for i := range runs {
		n += runs[i].Load()
	}
	return n
}

const cartCallers, cartsEach = 24, 10

// fillCarts has concurrent callers add to a counter of their own, with both kinds of handler, until one call is
// refused. It checks every reply and every counter, and returns the time of the slowest call.
func fillCarts(t *testing.T, g *grid.Grid, takes time.Duration) time.Duration {
	t.Helper()
	var wg sync.WaitGroup
	var slowest atomic.Int64
	want := map[string]int{}
	for i := range cartCallers {
		method, request := addOne, cart{First: fmt.Sprint("cart", i), Limit: cartsEach, Takes: takes}
		if want[request.First] = cartsEach; i%2 == 1 {
			method, request.Rest = checkout, []string{fmt.Sprint("other", i)}
			want[request.Rest[0]] = cartsEach
		}
		wg.Go(func() {
			for n := 1; n <= cartsEach+1; n++ {
				began := time.Now()
				if got, err := method.Call(t.Context(), g, request); n <= cartsEach && (got != n || err != nil) || n > cartsEach && !errors.Is(err, errEnough) {
					t.Errorf("call %d of %s for %s: %d, %v", n, method.Name, request.First, got, err)
				}
				slowest.Store(max(slowest.Load(), int64(time.Since(began))))
			}
		})
	}
	wg.Wait()
	wantCounts(t, g, want)
	return time.Duration(slowest.Load())
}

// With one group, all members share the handlers of a busy client, and hardly any runs twice, however slow it is.
func TestFollowersRunHandlers(t *testing.T) {
	for _, takes := range []time.Duration{time.Millisecond, 600 * time.Millisecond} {
		gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
			var runs cartRuns
			runs.deploy(t, c, 0, 1, 2)
			fillCarts(t, c.Dial(), takes)
			const calls = cartCallers * (cartsEach + 1)
			for i := range 3 {
				if n := runs[i].Load(); n < calls/8 || runs.sum() > calls*9/8 {
					t.Errorf("member %d has made %d of %d runs, for %d calls", i, n, runs.sum(), calls)
				}
			}
		})
	}
}

// Calls stay with the leader while a client has few in progress.
func TestLeadersRunHandlers(t *testing.T) {
	groupstest.RunBoth(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		var runs cartRuns
		runs.deploy(t, c, 0, 1, 2)
		g, want := c.Dial(), [3]int64{}
		for i := range cartCallers {
			key := fmt.Sprint("cart", i)
			want[c.Leader(key)]++
			must(addOne.Call(t.Context(), g, cart{First: key, Takes: time.Second / 2}))
		}
		if got := [3]int64{runs[0].Load(), runs[1].Load(), runs[2].Load()}; got != want {
			t.Errorf("the members have made %v runs, want %v", got, want)
		}
	})
}

// Each call takes effect once and soon, whatever becomes of the member that it is sent to first.
func TestCallsOutliveTheirFollower(t *testing.T) {
	// Raft's timer is drawn from one to two heartbeat timeouts, and may fire just too early. So a follower can take three to notice
	// that it has no leader. The caller learns of it with its next probe.
	const heartbeat, probePause, probeTimeout = 500 * time.Millisecond, 100 * time.Millisecond, 250 * time.Millisecond
	for name, fault := range map[string]func(c *gridtest.Cluster, leader, follower int){
		"is killed":              func(c *gridtest.Cluster, _, follower int) { c.Kill(follower) },
		"falls silent":           func(c *gridtest.Cluster, _, follower int) { c.Slow(follower, 5*time.Second) },
		"loses its peers":        func(c *gridtest.Cluster, _, follower int) { c.Split(follower) },
		"loses its leader":       func(c *gridtest.Cluster, leader, follower int) { c.Cut(leader, follower) },
		"outlives its leader":    func(c *gridtest.Cluster, leader, _ int) { c.Kill(leader) },
		"does not have the unit": nil,
	} {
		t.Run(name, func(t *testing.T) {
			gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
				var runs cartRuns
				g, leader := c.Dial(), c.Leader("cart")
				follower := (leader + 1) % 3
				runs.deploy(t, c, leader, (leader+2)%3)
				var wg sync.WaitGroup
				defer wg.Wait()
				if fault != nil {
					runs.deploy(t, c, follower)
					wg.Go(func() { time.Sleep(25 * time.Millisecond); fault(c, leader, follower) })
				}
				if slowest := fillCarts(t, g, 10*time.Millisecond); slowest > 3*heartbeat+probePause+probeTimeout {
					t.Errorf("a call has taken %v", slowest)
				}
			})
		})
	}
}

// Calls that contend for an entry end up in the leader's queue, also if it is not their routing key.
func TestContendedCallsMoveToTheLeader(t *testing.T) {
	const each = 40
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		var runs cartRuns
		runs.deploy(t, c, 0, 1, 2)
		g := c.Dial()
		var wg sync.WaitGroup
		for i := range cartCallers {
			wg.Go(func() {
				for range each {
					must(checkout.Call(t.Context(), g, cart{First: fmt.Sprint("cart", i), Rest: []string{"stock"}, Takes: time.Millisecond}))
				}
			})
		}
		wg.Wait()
		wantCounts(t, g, map[string]int{"stock": cartCallers * each, "cart0": each})
		if n := runs[c.Leader("stock")].Load(); n < runs.sum()*3/4 {
			t.Errorf("the leader has made %d of %d runs", n, runs.sum())
		}
	})
}
