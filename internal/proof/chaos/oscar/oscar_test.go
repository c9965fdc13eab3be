//go:build proof

package oscar

import (
	"context"
	"flag"
	"fmt"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab/labtest"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

var (
	holds  = flag.Int("oscar.holds", 0, "the holds while stock lasts; 0 skips the test, which installs django-oscar from PyPI")
	groups = flag.Int("oscar.groups", 0, "raft groups; 0 leaves that to the grid")
)

const (
	patience = 5 * time.Minute
	outage   = 15 * time.Second
	// holdInterval makes 10,000 holds outlast the faults on a fast machine too.
	holdInterval = 5 * time.Millisecond
	// shopInterval is the pause between Oscar's orders while stock lasts.
	shopInterval = 200 * time.Millisecond
	races        = 5
)

// While stock lasts no hold is undone, although Oscar sells and restocks the same item, the leader and a worker are
// killed, and PostgreSQL stops. At the last items, only the holds that no longer fit are undone. Throughout, nothing is
// oversold, the counter equals its orders, and nobody is charged for an order that the tables lack.
func TestASaleBesideOscar(t *testing.T) {
	if *holds == 0 {
		t.Skip("run it with make oscar")
	}
	s := startSite(t, *holds)
	sum := s.sellThroughFaults(t)
	sum = s.sellBehindABacklog(t, sum)
	for race := range races {
		sum = s.raceForTheLastItems(t, sum, race)
	}
	t.Logf("%d calls ran out of time, and were repeated", s.buyers.timeouts.Load())
}

// sellThroughFaults starts with one item for each hold. Oscar restocks before it sells, so the stock lasts.
func (s *site) sellThroughFaults(t *testing.T) totals {
	const batch = 5
	ctx, cancel := context.WithCancel(t.Context())
	selling, ctx := errgroup.WithContext(ctx)
	defer func() {
		cancel()
		if err := selling.Wait(); err != nil {
			t.Error(err)
		}
	}()
	selling.Go(func() error { return s.buyers.arrive(ctx, *holds, holdInterval, true) })
	selling.Go(func() error {
		for i := 0; s.buyers.arrived.Load() < int64(*holds) && backoff.Pause(ctx, shopInterval); i++ {
			if i%batch == 0 {
				if err := s.shop.restock(ctx, batch); err != nil {
					return err
				}
			}
			if sold, err := s.shop.sell(ctx); err != nil {
				return err
			} else if !sold {
				return fmt.Errorf("Oscar's order %d is refused while stock lasts", i)
			}
		}
		return nil
	})
	s.injectFaults(ctx, t)
	if selling.Wait() != nil {
		t.FailNow()
	}
	sum := s.audit(t, "the faults")
	if n := s.buyers.holds.Load(); n != int64(*holds) || sum.Paid+sum.Cancelled != *holds || sum.RejectedCalls > 0 || sum.ByOscar == 0 {
		t.Fatalf("%d of %d holds were acknowledged. Want all in the tables, orders by Oscar, and no rejection: %v", n, *holds, s.undoneHolds(t, &sum))
	}
	return sum
}

// injectFaults follows the progress of the buyers. It ends the test if ctx ends.
func (s *site) injectFaults(ctx context.Context, t *testing.T) {
	began := time.Now()
	at := func(percent int, what string) {
		for s.buyers.arrived.Load() < int64(*holds*percent/100) {
			if !backoff.Pause(ctx, holdInterval) {
				t.FailNow()
			}
		}
		t.Logf("%3.0f s, %5d holds: %s", time.Since(began).Seconds(), s.buyers.holds.Load(), what)
	}
	leader, err := s.lab.AwaitBusiest(ctx)
	labtest.Must(t, err)
	at(10, "killing the leader, "+leader.Name())
	leader.Kill()
	at(20, "starting it again")
	labtest.Must(t, leader.Start())
	at(30, "killing the worker")
	s.worker.Kill()
	at(35, "starting it again")
	s.startWorker(t)

	at(45, "stopping PostgreSQL")
	labtest.Must(t, s.database.Stop())
	before := s.buyers.holds.Load()
	<-time.After(outage)
	at(0, "starting it again")
	if n := s.buyers.holds.Load(); n == before || n == int64(*holds) {
		t.Errorf("there were %d holds before the outage and %d after it, so the sale did not run through it", before, n)
	}
	labtest.Must(t, s.database.Restart())
	at(100, "the last buyer has come")
}

// sellBehindABacklog lets the grid sell all that is left while its sink is paused, and Oscar some of the same items.
// Exactly as many holds are then undone, although all their buyers have asked to pay.
func (s *site) sellBehindABacklog(t *testing.T, before totals) totals {
	const left, late, byOscar = 200, 20, 30
	s.leave(t, before, left)
	s.pauseSink(t, true)
	labtest.Must(t, s.buyers.arrive(t.Context(), left+late, holdInterval, false))
	for range byOscar {
		_, err := s.shop.sell(t.Context())
		labtest.Must(t, err)
	}
	s.pauseSink(t, false)
	sum := s.audit(t, "a backlog")
	if refused := s.buyers.soldOut.Load(); refused != late || sum.UndoneHolds != byOscar || sum.Allocated != sum.InStock {
		t.Fatalf("%d buyers were refused, want %d. Want %d holds undone, and all sold", refused, late, byOscar)
	}
	return sum
}

// raceForTheLastItems lets both sides sell until neither finds an item. What releases have freed is sold afterwards.
func (s *site) raceForTheLastItems(t *testing.T, before totals, race int) totals {
	const left = 60
	s.leave(t, before, left)
	selling, ctx := errgroup.WithContext(t.Context())
	selling.Go(func() error { return s.buyers.arrive(ctx, 2*left, holdInterval<<race, true) })
	selling.Go(func() (err error) {
		for sold := true; sold && err == nil; {
			sold, err = s.shop.sell(ctx)
		}
		return err
	})
	labtest.Must(t, selling.Wait())
	s.settle(t)
	labtest.Must(t, s.buyers.arrive(t.Context(), left, holdInterval, false))
	sum := s.audit(t, fmt.Sprint("race ", race+1))
	if sum.Allocated != sum.InStock {
		t.Fatal("buyers were refused, although items are left")
	}
	return sum
}

// leave makes Oscar correct the stock so that n items are left, and waits until the grid knows.
func (s *site) leave(t *testing.T, now totals, n int) {
	labtest.Must(t, s.shop.restock(t.Context(), n-(now.InStock-now.Allocated)))
	s.settle(t)
}
