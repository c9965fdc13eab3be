package integration_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/sys/wake"
)

// till is a handle whose callers put coins into one purse.
type till struct {
	t      *testing.T
	g      *grid.Grid
	purses *grid.Space[purse]
	runs   atomic.Int64
	wg     sync.WaitGroup
}

const hotPurse = "{hot}"

func newTill(t *testing.T, g *grid.Grid) *till {
	t.Helper()
	purses, err := grid.OpenSpace[purse](t.Context(), g, "purses")
	if err != nil {
		t.Fatal(err)
	}
	return &till{t: t, g: g, purses: purses}
}

// pay puts one coin in and returns how many that makes. also runs in the transaction, if it is set.
func (x *till) pay(ctx context.Context, also func(tx *grid.Tx, had int) error) (coins int, err error) {
	err = x.g.Transact(ctx, func(tx *grid.Tx) error {
		p, err := x.purses.In(tx).Read(hotPurse)
		if x.runs.Add(1); err != nil && !errors.Is(err, grid.ErrNotFound) {
			return err
		}
		if also != nil {
			if err := also(tx, p.Coins); err != nil {
				return err
			}
		}
		coins = p.Coins + 1
		return x.purses.In(tx).Write(purse{hotPurse, coins})
	})
	return coins, err
}

// come starts a call, and returns when it waits.
func (x *till) come(call func()) {
	x.wg.Go(call)
	synctest.Wait()
}

// queue starts a per-key queue for the purse, which has one coin once the first transaction is
// done. That one takes 50 ms.
func (x *till) queue() {
	met, first := false, make(chan struct{}, 1)
	defer func() { <-first }()
	x.come(func() {
		_, err := x.pay(x.t.Context(), func(*grid.Tx, int) error {
			if met {
				wake.Signal(first)
				time.Sleep(50 * time.Millisecond)
				return nil
			}
			met = true
			_, err := x.purses.Write(x.t.Context(), purse{Owner: hotPurse})
			return err
		})
		if err != nil {
			x.t.Error(err)
		}
	})
}

func (x *till) holds(coins int) {
	x.t.Helper()
	x.wg.Wait()
	if p, err := x.purses.Read(x.t.Context(), hotPurse); err != nil || p.Coins != coins {
		x.t.Errorf("the purse has %d coins, want %d (%v)", p.Coins, coins, err)
	}
}

// Callers on several handles that all change one entry are each served once, and none much later
// than the others, even though the leader dies.
func TestTransactionsAtAHotEntryAllCount(t *testing.T) {
	const callers, each = 600, 4
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		tills := []*till{newTill(t, c.Dial()), newTill(t, c.Dial()), newTill(t, c.Dial())}
		for i := range 3 {
			c.Slow(i, time.Millisecond)
		}
		got := make([]int, callers*each)
		var wg sync.WaitGroup
		for i := range callers {
			wg.Go(func() {
				for n := range each {
					var err error
					if got[i*each+n], err = tills[i%3].pay(t.Context(), nil); err != nil {
						t.Error(err)
					}
				}
			})
		}
		time.Sleep(30 * time.Millisecond)
		c.Kill(c.Leader(hotPurse))
		wg.Wait()
		slices.Sort(got)
		for i, coins := range got {
			if coins != i+1 {
				t.Fatalf("answer %d of %d is %d", i+1, len(got), coins)
			}
		}
		tills[0].holds(callers * each)
	})
}

// Queued transactions are served in arrival order, once each and all in one round.
func TestTransactionsInLineShareARound(t *testing.T) {
	const callers = 200
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		x := newTill(t, c.Dial())
		x.queue()
		for i := range 3 {
			c.Slow(i, 5*time.Millisecond)
		}
		began := time.Now()
		for i := range callers {
			x.come(func() {
				if coins, err := x.pay(t.Context(), nil); coins != i+2 || err != nil {
					t.Errorf("caller %d has made %d coins: %v", i, coins, err)
				}
			})
		}
		x.wg.Wait()
		if took := time.Since(began); took > 100*time.Millisecond || x.runs.Load() != callers+2 {
			t.Errorf("%d runs in %v", x.runs.Load(), took)
		}
		x.holds(callers + 1)
	})
}

// No transaction commits or fails because of a speculative write that never committed.
func TestTransactionsDoNotRestOnWhatNeverHappened(t *testing.T) {
	errTooMany := errors.New("too many")
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		x := newTill(t, c.Member(0))
		x.queue()
		x.come(func() {
			_, err := x.pay(t.Context(), func(tx *grid.Tx, _ int) error {
				return tx.Write("purses", grid.Entry{Key: []byte(hotPurse + "other"), Value: []byte("no fields")})
			})
			if !errors.Is(err, grid.ErrWrongKind) {
				t.Errorf("the spoilt one: %v", err)
			}
		})
		x.come(func() {
			coins, err := x.pay(t.Context(), func(_ *grid.Tx, had int) error {
				if had > 1 {
					return errTooMany
				}
				return nil
			})
			if coins != 2 || err != nil {
				t.Errorf("the one behind it has made %d coins: %v", coins, err)
			}
		})
		x.holds(2)
	})
}

// A transaction that needs more than an entry's content gets the committed entry: for its version,
// in a search, or over several partitions.
func TestTransactionsInLineThatNeedWhatIsCommitted(t *testing.T) {
	needs := map[string]func(x *till, tx *grid.Tx, had int) error{
		"version": func(_ *till, tx *grid.Tx, _ int) error {
			e, err := tx.Read("purses", []byte(hotPurse))
			if err == nil && e.Version == 0 {
				t.Error("an entry without a version")
			}
			return err
		},
		"search": func(x *till, tx *grid.Tx, had int) error {
			found, err := x.purses.In(tx).Query(grid.Template{"coins": had})
			if err == nil && len(found) != 1 {
				t.Errorf("%d coins were read, and %v is found", had, found)
			}
			return err
		},
		"partitions": func(x *till, tx *grid.Tx, had int) (err error) {
			for i := range 8 {
				err = errors.Join(err, x.purses.In(tx).Write(purse{fmt.Sprint(had, "-", i), -1}))
			}
			return err
		},
	}
	for name, need := range needs {
		t.Run(name, func(t *testing.T) {
			gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
				x := newTill(t, c.Member(0))
				x.queue()
				for range 10 {
					x.come(func() {
						if _, err := x.pay(t.Context(), func(tx *grid.Tx, had int) error { return need(x, tx, had) }); err != nil {
							t.Error(err)
						}
					})
				}
				x.holds(11)
			})
		})
	}
}

// A queue delays no transaction for long: not behind one that hangs or panics, not past its
// deadline, and not if it only reads the entry or uses others.
func TestALineOfTransactionsGivesWay(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		x := newTill(t, c.Member(0))
		x.queue()
		began := time.Now()
		within := func(what string, most time.Duration, err, want error) {
			if took := time.Since(began); took > most || !errors.Is(err, want) {
				t.Errorf("%s: %v after %v", what, err, took)
			}
		}
		slowly := func(tx *grid.Tx) error {
			_, err := x.purses.In(tx).Read(hotPurse)
			time.Sleep(50 * time.Millisecond)
			return err
		}
		within("another entry", 0, x.g.Transact(t.Context(), func(tx *grid.Tx) error {
			_, err := x.purses.In(tx).Read(hotPurse + "other")
			return err
		}), grid.ErrNotFound)
		x.come(func() {
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
			defer cancel()
			_, err := x.pay(ctx, nil)
			within("without time", 10*time.Millisecond, err, grid.ErrUnavailable)
		})
		x.come(func() {
			defer func() { _ = recover() }()
			_, _ = x.pay(t.Context(), func(*grid.Tx, int) error { panic("in its turn") })
		})
		x.come(func() {
			_, err := x.pay(t.Context(), func(*grid.Tx, int) error { time.Sleep(time.Second); return nil })
			within("one who hangs", 5*time.Second, err, nil)
		})
		x.come(func() {
			_, err := x.pay(t.Context(), nil)
			within("behind one who hangs", 150*time.Millisecond, err, nil)
		})
		for range 40 {
			x.come(func() { within("a reader", 500*time.Millisecond, x.g.Transact(t.Context(), slowly), nil) })
		}
		x.holds(3)
	})
}

// A handle that keeps an entry busy still lets a slower handle commit.
func TestABusyLineLetsOtherHandlesThrough(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		busy, other := newTill(t, c.Member(0)), newTill(t, c.Dial())
		work := func(d time.Duration) func(*grid.Tx, int) error {
			return func(*grid.Tx, int) error { time.Sleep(d); return nil }
		}
		var over atomic.Bool
		for range 2 {
			busy.wg.Go(func() {
				for !over.Load() {
					if _, err := busy.pay(t.Context(), work(time.Millisecond)); err != nil {
						t.Error(err)
					}
				}
			})
		}
		time.Sleep(20 * time.Millisecond)
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		if _, err := other.pay(ctx, work(4*time.Millisecond)); err != nil {
			t.Error(err)
		}
		over.Store(true)
		busy.wg.Wait()
	})
}

// An error based on a speculative read is not returned while the outcome of that write is unknown.
func TestARefusalInLineIsNotReturnedUnchecked(t *testing.T) {
	errTooMany := errors.New("too many")
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		x := newTill(t, c.Member(0))
		x.queue()
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second) // so they get a batch of their own
		defer cancel()
		x.come(func() {
			_, _ = x.pay(ctx, func(*grid.Tx, int) error { c.Isolate(0); return nil })
		})
		x.come(func() {
			saw := 0
			_, err := x.pay(ctx, func(_ *grid.Tx, had int) error { saw = max(saw, had); return errTooMany })
			if saw != 2 || err == nil || errors.Is(err, errTooMany) {
				t.Errorf("after it has seen %d coins: %v", saw, err)
			}
		})
		x.wg.Wait()
	})
}

// A read that returns the version waits for the transactions queued before it, and does not fail
// because of them.
func TestAReadOfTheVersionWaitsInLine(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		x := newTill(t, c.Member(0))
		x.queue()
		var last space.Seq
		for range 10 {
			x.come(func() {
				err := x.g.Transact(t.Context(), func(tx *grid.Tx) error {
					e, err := tx.Read("purses", []byte(hotPurse))
					if err != nil || e.Version <= last {
						t.Errorf("version %d after %d: %v", e.Version, last, err)
					}
					last = e.Version
					return tx.Write("purses", e)
				})
				if err != nil {
					t.Error(err)
				}
			})
		}
		x.holds(1)
	})
}
