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
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/admin/unitload"
	"github.com/spacegrid/spacegrid/processingunit"
)

// forwardCart is a service that only calls addOne.
var forwardCart = processingunit.Service[cart, int]{Unit: "carts", Name: "forward"}

// runPlaces counts the runs of addOne by the kind of their process.
type runPlaces struct{ withData, spare, worker atomic.Int64 }

func (p *runPlaces) unit(onWorker bool) *processingunit.Unit {
	u := processingunit.NewWith("carts", processingunit.Config{MethodsOnWorkers: true})
	counters := processingunit.Space[counter](u, "counters")
	addOne.Handle(u, func(_ context.Context, tx *grid.Tx, r cart) (int, error) {
		place := &p.worker
		if !onWorker {
			place = &p.spare
			if _, holds := engine.Router(u.Grid()).State().Groups[0].Replica(u.Grid().Node().Name()); holds {
				place = &p.withData
			}
		}
		place.Add(1)
		return r.run(tx, counters)
	})
	forwardCart.Handle(u, func(ctx context.Context, r cart) (int, error) { return addOne.Call(ctx, u.Grid(), r) })
	return u
}

// callTogether has cartCallers make so many calls each.
func callTogether(each int, call func(caller int)) {
	var wg sync.WaitGroup
	for i := range cartCallers {
		wg.Go(func() {
			for range each {
				call(i)
			}
		})
	}
	wg.Wait()
}

// A process without data gets the runs that compute. It gets none that take as long, but whose reads the leader would have to serve.
func TestRunsThatMostlyReadStayWithTheData(t *testing.T) {
	for _, x := range []struct {
		name                    string
		members, workers, reads int
		leave                   bool
	}{
		{"computes, spare member", 4, 0, 1, true},
		{"reads, spare member", 4, 0, 12, false},
		{"computes, worker", 1, 1, 1, true},
		{"reads, worker", 1, 1, 12, false},
	} {
		t.Run(x.name, func(t *testing.T) {
			gridtest.Run(t, x.members, func(t *testing.T, c *gridtest.Cluster) {
				var p runPlaces
				c.Deploy(func() *processingunit.Unit { return p.unit(false) })
				for range x.workers {
					must(0, p.unit(true).DeployWorkers(t.Context(), c.Dial()))
				}
				g := c.Dial()
				var calls atomic.Int64
				call := func(int) {
					r := cart{First: fmt.Sprint("cart", calls.Add(1)), Takes: 200 * time.Microsecond}
					for i := 1; i < x.reads; i++ {
						r.Rest = append(r.Rest, fmt.Sprint(r.First, "-", i))
					}
					must(addOne.Call(t.Context(), g, r))
				}
				callTogether(4, call)
				time.Sleep(2 * time.Second) // the caller asks for the leader's report again
				callTogether(2, call)

				p = runPlaces{}
				callTogether(8, call)
				if left := p.spare.Load() + p.worker.Load(); x.leave != (left > 0) {
					t.Errorf("%d runs with the data, and %d without", p.withData.Load(), left)
				}
			})
		})
	}
}

// Calls of a service that wait for a hot key ask for no instances. Those that wait for runs which a worker could take do.
func TestCallsThatWaitForAHotKeyAreBlocked(t *testing.T) {
	for _, hot := range []bool{true, false} {
		gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
			var p runPlaces
			c.Deploy(func() *processingunit.Unit { return p.unit(false) })
			g := c.Dial()
			must(unitload.Read(t.Context(), g, "carts"))
			callTogether(20, func(caller int) {
				r := cart{First: fmt.Sprint("cart", caller), Takes: cartWork}
				if hot {
					r.First = "hot"
				}
				must(forwardCart.Call(t.Context(), g, r))
			})
			if l := must(unitload.Read(t.Context(), g, "carts")).Load; l.Running == 0 || hot && l.Blocked < 0.8*l.Running || !hot && l.Blocked != 0 {
				t.Errorf("hot %v: %+v", hot, l)
			}
		})
	}
}
