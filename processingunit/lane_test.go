package processingunit_test

import (
	"context"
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

// errand adds one to the counter of its key, and then does what it names.
type errand struct {
	Key  string `grid:"key,routing"`
	Then string `grid:"then"`
}

var runErrand = processingunit.Method[errand, []byte]{Unit: "errands", Name: "run"}

// errands is a unit whose method is short, except for some requests. runs counts those.
type errands struct {
	runs    atomic.Int32
	release chan struct{} // ends the handlers that hang
}

func (x *errands) unit() *processingunit.Unit {
	u := processingunit.NewWith("errands", processingunit.Config{Timeout: time.Second})
	counters := processingunit.Space[counter](u, "counters")
	runErrand.Handle(u, func(_ context.Context, tx *grid.Tx, e errand) ([]byte, error) {
		if _, err := counters.In(tx).Change(e.Key, grid.OrCreate(), grid.Add("n", 1)); err != nil || e.Then == "" {
			return nil, err
		}
		x.runs.Add(1)
		switch e.Then {
		case "refuse":
			return nil, errEnough
		case "panic":
			panic("a mistake")
		case "sleep":
			time.Sleep(500 * time.Millisecond)
		case "hang":
			<-x.release
		case "reply at length":
			return make([]byte, 4<<20), nil
		}
		return nil, nil
	})
	return u
}

// Whatever one call of a batch does, the others commit once and wait for it a few milliseconds at most. It runs once itself.
func TestOneCallLeavesItsNeighboursAlone(t *testing.T) {
	const neighbours = 100
	for _, odd := range []struct {
		then     string
		patience time.Duration
		commits  bool
	}{
		{"refuse", time.Minute, false}, {"panic", time.Minute, false}, {"sleep", time.Minute, true},
		{"hang", time.Minute, false}, {"hang", 200 * time.Millisecond, false}, {"reply at length", time.Minute, false},
	} {
		t.Run(odd.then, func(t *testing.T) {
			gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
				x := &errands{release: make(chan struct{})}
				defer close(x.release)
				c.Deploy(x.unit)
				g, want := c.Dial(), map[string]int{}
				var wg sync.WaitGroup
				for round := range 3 { // the first two make the method known as short
					for i := range neighbours {
						if round == 2 && i == neighbours/2 {
							wg.Go(func() {
								ctx, cancel := context.WithTimeout(t.Context(), odd.patience)
								defer cancel()
								if _, err := runErrand.Call(ctx, g, errand{"odd", odd.then}); (err == nil) != odd.commits {
									t.Errorf("the odd call ended with %v", err)
								}
							})
						}
						key := fmt.Sprint("key", i)
						want[key]++
						wg.Go(func() {
							began := time.Now()
							_, err := runErrand.Call(t.Context(), g, errand{Key: key})
							if took := time.Since(began); err != nil || round == 2 && took > 20*time.Millisecond {
								t.Errorf("a neighbour ended after %v with %v", took, err)
							}
						})
					}
					wg.Wait()
				}

				if want["odd"] = 0; odd.commits {
					want["odd"] = 1
				}
				wantCounts(t, g, want)
				if runs := x.runs.Load(); runs != 1 {
					t.Errorf("the odd call has run %d times", runs)
				}
			})
		})
	}
}

// A method that begins to block leaves the lanes after a few calls, so its calls run side by side.
func TestBlockingCallsLeaveTheLanes(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		c.Deploy(new(errands).unit)
		g := c.Member(0)
		for range 500 {
			must(runErrand.Call(t.Context(), g, errand{Key: "short"}))
		}

		began := time.Now()
		var wg sync.WaitGroup
		for i := range 200 {
			wg.Go(func() { must(runErrand.Call(t.Context(), g, errand{fmt.Sprint("key", i), "sleep"})) })
		}
		wg.Wait()
		if took := time.Since(began); took > 530*time.Millisecond {
			t.Errorf("200 calls of 500 ms took %v", took)
		}
	})
}

// With any share of conflicts, short calls take effect once, although their leader is killed with batches in flight.
func TestShortCallsCountOnce(t *testing.T) {
	const callers, each = 100, 12
	for _, percent := range []int{1, 10, 100} {
		t.Run(fmt.Sprint(percent, " % in conflict"), func(t *testing.T) {
			groupstest.RunBoth(t, 3, func(t *testing.T, c *gridtest.Cluster) {
				c.Deploy(carts)
				g, leader := c.Dial(), c.Leader("hot")
				must(addOne.Call(t.Context(), g, cart{First: "first"}))
				for i := range 3 {
					c.Slow(i, time.Millisecond)
				}

				var wg sync.WaitGroup
				var done atomic.Int32
				halfway, want := make(chan struct{}), map[string]int{}
				for i := range callers {
					requests := make([]cart, each)
					for n := range requests {
						requests[n].First = fmt.Sprint("cart", i)
						want[requests[n].First]++
						if (i*each+n)%100 < percent {
							requests[n].Rest = []string{"hot"}
							want["hot"]++
						}
					}
					wg.Go(func() {
						for n, request := range requests {
							if got, err := addOne.Call(t.Context(), g, request); got != n+1 || err != nil {
								t.Errorf("call %d for %s: %d, %v", n+1, request.First, got, err)
							}
							if done.Add(1) == callers*each/2 {
								close(halfway)
							}
						}
					})
				}
				<-halfway
				c.Kill(leader)
				wg.Wait()
				wantCounts(t, g, want)
			})
		})
	}
}
