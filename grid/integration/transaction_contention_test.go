package integration_test

import (
	"errors"
	"fmt"
	"iter"
	"sync/atomic"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/internal/proof/groupstest"
)

// Queued transactions share one commit also if each writes to another partition, and a watch still sees
// every write of the hot key.
func TestABatchSpansPartitions(t *testing.T) {
	const callers = 100
	groupstest.RunBoth(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		x := newTill(t, c.Dial())
		bills, err := grid.OpenSpace[bill](t.Context(), x.g, "bills")
		if err != nil {
			t.Fatal(err)
		}
		x.queue()
		w, err := x.g.Watch(t.Context(), "purses", grid.WatchOptions{})
		if err != nil {
			t.Fatal(err)
		}
		next, stop := iter.Pull2(w.Events(t.Context()))
		defer stop()
		for e := (grid.Event{}); e.Kind != grid.SnapshotEnd && err == nil; {
			e, err, _ = next()
		}
		for i := range 3 {
			c.Slow(i, 5*time.Millisecond)
		}
		began := time.Now()
		for i := range callers {
			x.come(func() {
				coins, err := x.pay(t.Context(), func(tx *grid.Tx, had int) error { return bills.In(tx).Write(bill{ID: fmt.Sprint(had)}) })
				if coins != i+2 || err != nil {
					t.Errorf("caller %d has made %d coins: %v", i, coins, err)
				}
			})
		}
		x.wg.Wait()
		if took := time.Since(began); took > 250*time.Millisecond || x.runs.Load() != callers+2 {
			t.Errorf("%d runs in %v", x.runs.Load(), took)
		}
		for want := 1; want <= callers+1; want++ {
			e, err, _ := next()
			var p purse
			if err != nil || grid.Unmarshal(e.Entry.Value, &p) != nil || p.Coins != want {
				t.Fatalf("the watch has %d coins, want %d (%v)", p.Coins, want, err)
			}
			if _, err := bills.Read(t.Context(), fmt.Sprint(want)); (err == nil) != (want <= callers) {
				t.Errorf("bill %d: %v", want, err)
			}
		}
	})
}

// What a transaction has read before its turn is checked against the batch, whose writes no partition has yet.
func TestAReadBeforeTheTurnIsValidated(t *testing.T) {
	const callers = 10
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		x := newTill(t, c.Member(0))
		if _, err := x.purses.Write(t.Context(), purse{Owner: "side"}); err != nil {
			t.Fatal(err)
		}
		x.queue()
		for range callers {
			x.come(func() {
				err := x.g.Transact(t.Context(), func(tx *grid.Tx) error {
					for _, owner := range []string{"side", hotPurse} {
						if _, err := x.purses.In(tx).Change(owner, grid.Add("coins", 1)); err != nil {
							return err
						}
					}
					return nil
				})
				if err != nil {
					t.Error(err)
				}
			})
		}
		x.holds(callers + 1)
		if p, err := x.purses.Read(t.Context(), "side"); err != nil || p.Coins != callers {
			t.Errorf("the other purse has %d coins, want %d (%v)", p.Coins, callers, err)
		}
	})
}

// busyPayers keeps the purse's queue busy until the returned function is called.
func busyPayers(x *till, also func(tx *grid.Tx, had int) error) (stop func()) {
	var over atomic.Bool
	end := time.Now().Add(3 * time.Second)
	for range 4 {
		x.wg.Go(func() {
			for !over.Load() && time.Now().Before(end) {
				if _, err := x.pay(x.t.Context(), also); err != nil {
					x.t.Error(err)
				}
			}
		})
	}
	time.Sleep(100 * time.Millisecond)
	return func() {
		over.Store(true)
		x.wg.Wait()
	}
}

// A compare-and-swap loop, which takes no locks, gets through beside a queue that is never idle.
func TestAnOptimisticWriterGetsItsTurn(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		c.Slow(0, 2*time.Millisecond)
		defer busyPayers(newTill(t, c.Dial()), nil)()
		defer busyPayers(newTill(t, c.Dial()), nil)()
		purses := newTill(t, c.Dial()).purses
		for began := time.Now(); ; {
			p, version, err := purses.ReadVersion(t.Context(), hotPurse)
			if err == nil {
				_, err = purses.Write(t.Context(), p, grid.IfVersion(version))
			}
			if time.Since(began) > time.Second || err != nil && !errors.Is(err, grid.ErrConflict) {
				t.Fatalf("after %v: %v", time.Since(began), err)
			}
			if err == nil {
				return
			}
		}
	})
}

// A slow transaction that only reads needs one retry beside writers, sees one moment, and delays none of them.
func TestALongReaderUsesASnapshot(t *testing.T) {
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		for i := range 3 {
			c.Slow(i, 2*time.Millisecond)
		}
		x, reader := newTill(t, c.Dial()), newTill(t, c.Dial())
		defer busyPayers(x, func(tx *grid.Tx, had int) error { return x.purses.In(tx).Write(purse{"debt", -had - 1}) })()
		runs, sum, paid := 0, 0, int64(0)
		err := reader.g.Transact(t.Context(), func(tx *grid.Tx) error {
			runs++
			p, err := reader.purses.In(tx).Read(hotPurse)
			before := x.runs.Load()
			time.Sleep(200 * time.Millisecond)
			debts, failed := reader.purses.In(tx).Query(grid.Template{"owner": "debt"})
			if sum, paid = p.Coins, x.runs.Load()-before; len(debts) == 1 {
				sum += debts[0].Coins
			}
			return errors.Join(err, failed)
		})
		if err != nil || runs != 2 || sum != 0 || paid < 10 {
			t.Errorf("a sum of %d in %d runs, beside %d payments: %v", sum, runs, paid, err)
		}
	}, groupstest.PerMember)
}
