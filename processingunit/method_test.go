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
	"github.com/spacegrid/spacegrid/processingunit"
)

type place struct {
	Show  string `grid:"show,routing"`
	ID    int    `grid:"id,key"`
	Buyer string `grid:"buyer,index"`
}

type counter struct {
	Name string `grid:"name,key"`
	N    int    `grid:"n"`
}

var (
	book       = processingunit.Method[place, place]{Unit: "shop", Name: "book"}
	add        = processingunit.Method[counter, int]{Unit: "shop", Name: "add"}
	errSoldOut = processingunit.Refusal("sold-out")
	errEnough  = processingunit.Refusal("enough")
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// shop sells any free place of a show, two to a buyer at most, and counts to 1,000.
func shop() *processingunit.Unit {
	u := processingunit.New("shop")
	places, counters := processingunit.Space[place](u, "places"), processingunit.Space[counter](u, "counters")
	book.Handle(u, func(_ context.Context, tx *grid.Tx, r place) (place, error) {
		has, err := places.In(tx).Query(grid.Template{"show": r.Show, "buyer": r.Buyer})
		if err != nil {
			return r, err
		}
		if len(has) >= 2 {
			return r, errEnough
		}
		free, err := places.In(tx).First(grid.Where("show = ? and buyer = ''", r.Show))
		if errors.Is(err, grid.ErrNotFound) {
			return r, fmt.Errorf("%w: %s", errSoldOut, r.Show)
		} else if err != nil {
			return r, err
		}
		return places.In(tx).Change(grid.RoutedKey{Routing: r.Show, Key: free.ID}, grid.Set("buyer", r.Buyer))
	})
	add.Handle(u, func(_ context.Context, tx *grid.Tx, r counter) (int, error) {
		c, err := counters.In(tx).Change(r.Name, grid.OrCreate(), grid.Add("n", r.N).Max(1000))
		if errors.Is(err, grid.ErrRange) {
			return 0, errEnough
		}
		return c.N, err
	})
	return u
}

// runs adds up how often the functions of units have had a result.
func runs(result string, of ...*grid.Grid) (n uint64) {
	for _, g := range of {
		for _, s := range g.Host().Status() {
			n += s.Runs[result]
		}
	}
	return n
}

func together(n int, f func(i int)) {
	var wg sync.WaitGroup
	for i := range n {
		wg.Go(func() { f(i) })
	}
	wg.Wait()
}

func codeOf(err error) string {
	if refusal, ok := errors.AsType[*grid.HandlerError](err); ok {
		return refusal.Code
	}
	return fmt.Sprint(err)
}

// TestEverybodyWantsTheFirstFreePlace: each place is sold once, queries see no phantoms, and no
// call is rerun over and over.
func TestEverybodyWantsTheFirstFreePlace(t *testing.T) {
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		const size, buyers, calls = 150, 100, 400
		c.Deploy(shop)
		ctx, g := t.Context(), c.Dial()
		places := must(grid.OpenSpace[place](ctx, g, "places"))
		together(size, func(i int) { must(places.Write(ctx, place{Show: "gala", ID: i})) })
		var sold [size]atomic.Int32
		var has [buyers]atomic.Int32
		together(calls, func(i int) {
			p, err := book.Call(ctx, g, place{Show: "gala", Buyer: fmt.Sprint(i / 4)})
			switch {
			case err == nil:
				if sold[p.ID].Add(1); has[i/4].Add(1) > 2 {
					t.Errorf("buyer %s has three places", p.Buyer)
				}
			case errors.Is(err, errEnough):
			case !errors.Is(err, errSoldOut) || err.Error() != "sold-out: gala":
				t.Error(err)
			}
		})
		for i := range sold {
			if n := sold[i].Load(); n != 1 {
				t.Errorf("place %d is sold %d times", i, n)
			}
		}
		if n := runs("ok", c.Member(0), c.Member(1), c.Member(2)); n > 5*calls {
			t.Errorf("%d runs for %d calls", n, calls)
		}
	})
}

// TestWhatASearchHasNotFoundStaysAway until the commit: of calls that have no key in common, and
// all find nothing, one takes effect.
func TestWhatASearchHasNotFoundStaysAway(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		c.Deploy(func() *processingunit.Unit {
			u := processingunit.New("shop")
			places := processingunit.Space[place](u, "places")
			book.Handle(u, func(_ context.Context, tx *grid.Tx, r place) (place, error) {
				if _, err := places.In(tx).First(grid.Template{"show": r.Show, "buyer": r.Buyer}); err == nil {
					return r, errEnough
				}
				time.Sleep(time.Millisecond)
				return r, places.In(tx).Write(r)
			})
			return u
		})
		var booked atomic.Int32
		together(40, func(i int) {
			if _, err := book.Call(t.Context(), c.Member(0), place{"gala", i, fmt.Sprint(i % 4)}); err == nil {
				booked.Add(1)
			} else if !errors.Is(err, errEnough) {
				t.Error(err)
			}
		})
		if n := booked.Load(); n != 4 {
			t.Errorf("four buyers have %d places", n)
		}
	})
}

// TestALateHandlerHasNoEffect, even if it returns while its queue still waits for it.
func TestALateHandlerHasNoEffect(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		c.Deploy(func() *processingunit.Unit {
			u := processingunit.NewWith("shop", processingunit.Config{Timeout: 10 * time.Millisecond})
			counters := processingunit.Space[counter](u, "counters")
			add.Handle(u, func(_ context.Context, tx *grid.Tx, r counter) (int, error) {
				sum, err := counters.In(tx).Change(r.Name, grid.OrCreate(), grid.Add("n", r.N))
				time.Sleep(time.Duration(r.N) * time.Millisecond)
				return sum.N, err
			})
			return u
		})
		ctx, g := t.Context(), c.Member(0)
		together(21, func(i int) {
			if i < 20 {
				must(add.Call(ctx, g, counter{"a", 1}))
				return
			}
			time.Sleep(5 * time.Millisecond)
			if _, err := add.Call(ctx, g, counter{"a", 20}); codeOf(err) != "timeout" {
				t.Error(err)
			}
		})
		time.Sleep(time.Second)
		if n := must(add.Call(ctx, g, counter{"a", 0})); n != 20 {
			t.Errorf("the counter is %d", n)
		}
	})
}

// TestARequestWithAnIDTakesEffectOnce, from any sender, even after its leader has died.
func TestARequestWithAnIDTakesEffectOnce(t *testing.T) {
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		c.Deploy(shop)
		ctx, doors := t.Context(), []*grid.Grid{c.Dial(), c.Dial()}
		keys := []string{"a", "b}", "{}c", "{d}e"}
		send := func() {
			together(40, func(i int) {
				// A second run would be refused.
				if n, err := add.CallOnce(ctx, doors[i/20], "first", counter{keys[i%4], 600}); n != 600 || err != nil {
					t.Error(n, err)
				}
			})
			if _, err := add.CallOnce(ctx, doors[0], "second", counter{"a", 600}); !errors.Is(err, errEnough) {
				t.Error(err)
			}
		}
		send()
		must(add.Call(ctx, doors[0], counter{"a", -600}))
		c.Kill(c.Leader("a"))
		send()
		if n := must(add.Call(ctx, doors[0], counter{"a", 0})); n != 0 {
			t.Errorf("the repeats have added %d", n)
		}
		if _, err := add.CallOnce(ctx, doors[0], "first", counter{"a", 1}); codeOf(err) != "id-reused" {
			t.Error(err)
		}
		if _, err := add.CallOnce(ctx, doors[0], "", counter{"a", 1}); !errors.Is(err, grid.ErrInvalid) {
			t.Error(err)
		}
	})
}

// TestWhichAnswersAreKept: panics and plain errors are not kept, and nothing is kept for longer
// than the unit says.
func TestWhichAnswersAreKept(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		var n atomic.Int32
		c.Deploy(func() *processingunit.Unit {
			u := processingunit.NewWith("shop", processingunit.Config{Remember: 10 * time.Second})
			add.Handle(u, func(context.Context, *grid.Tx, counter) (int, error) {
				switch n.Add(1) {
				case 1:
					panic("a mistake")
				case 2:
					return 0, errors.New("another")
				}
				return int(n.Load()), nil
			})
			return u
		})
		for _, want := range []string{"0 panic", "0 ", "3 <nil>", "3 <nil>", "4 <nil>"} {
			n, err := add.CallOnce(t.Context(), c.Member(0), "id", counter{Name: "a"})
			if got := fmt.Sprint(n, " ", codeOf(err)); got != want {
				t.Errorf("%q, want %q", got, want)
			}
			time.Sleep(6 * time.Second)
		}
	})
}

// TestAHandlerThatNeverReturns, alone or in a queue, has no effect. It blocks only its own unit,
// once that has no free runs.
func TestAHandlerThatNeverReturns(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		stuck := processingunit.Method[counter, int]{Unit: "bad", Name: "add"}
		release := make(chan struct{})
		defer close(release)
		c.Deploy(shop)
		c.Deploy(func() *processingunit.Unit {
			u := processingunit.NewWith("bad", processingunit.Config{Runs: 2, Waiting: 1, Timeout: time.Second})
			stuck.Handle(u, func(_ context.Context, tx *grid.Tx, r counter) (int, error) {
				_, err := tx.Change("counters", []byte(r.Name), grid.OrCreate(), grid.Add("n", 500))
				<-release
				return 0, err
			})
			return u
		})
		ctx, g := t.Context(), c.Dial()
		for range 2 {
			if _, err := stuck.Call(ctx, g, counter{Name: "a"}); codeOf(err) != "timeout" {
				t.Error(err)
			}
			together(50, func(int) { must(add.Call(ctx, g, counter{"a", 1})) }) // leaves a queue
		}
		together(3, func(int) {
			if _, err := stuck.Call(ctx, c.Member(0), counter{Name: "b"}); !errors.Is(err, grid.ErrUnavailable) {
				t.Error(err)
			}
		})
		if s := c.Member(0).Host().Status()[0]; s.Unit != "bad" || s.Abandoned != 2 || s.Runs["timeout"] != 2 || s.Runs["overloaded"] == 0 {
			t.Errorf("%+v", s)
		}
		release <- struct{}{}
		release <- struct{}{}
		time.Sleep(time.Second)
		if n := must(add.Call(ctx, g, counter{"a", 0})); n != 100 {
			t.Errorf("the counter is %d", n)
		}
		go stuck.Call(ctx, g, counter{Name: "c"})
		time.Sleep(10 * time.Millisecond)
		begun := time.Now()
		if c.Member(0).Close(); time.Since(begun) > 10*time.Second {
			t.Errorf("closing takes %v", time.Since(begun))
		}
	})
}

// TestCallsWaitForAUnitThatIsComing to a member that leads already.
func TestCallsWaitForAUnitThatIsComing(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		g := c.Dial()
		var wg sync.WaitGroup
		wg.Go(func() {
			if _, err := add.Call(t.Context(), g, counter{"a", 1}); err != nil {
				t.Error(err)
			}
		})
		time.Sleep(2 * time.Second)
		c.Deploy(shop)
		wg.Wait()
		if _, err := g.Call(t.Context(), "shop", "other", []byte("a"), nil); !errors.Is(err, grid.ErrUnknownHandler) || runs("unknown", c.Member(0)) != 1 {
			t.Error(err)
		}
	}, gridtest.WithConfig(func(c *grid.Config) { c.Units = []string{"shop"} }))
}

// TestATransactionIsTheSameInAHandler as in Transact.
func TestATransactionIsTheSameInAHandler(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		ctx, g := t.Context(), c.Member(0)
		places := must(grid.OpenSpace[place](ctx, g, "places"))
		is := func(err, want error) {
			t.Helper()
			if !errors.Is(err, want) {
				t.Errorf("%v, want %v", err, want)
			}
		}
		script := func(tx *grid.Tx, show string) error {
			in, free := places.In(tx), grid.Template{"show": show, "buyer": ""}
			key := func(id int) grid.RoutedKey { return grid.RoutedKey{Routing: show, Key: id} }
			for range 12 {
				must(in.Change(key(must(in.First(free)).ID), grid.Set("buyer", "ann")))
			}
			_, err := in.First(free)
			is(err, grid.ErrNotFound)
			_, err = in.Change(key(0), grid.If("buyer = ''"), grid.Set("buyer", "bob"))
			is(err, grid.ErrUnmet)
			_, err = in.Change(key(20), grid.Set("buyer", "bob"))
			is(err, grid.ErrNotFound)
			must(in.Delete(key(1)))
			is(in.Write(place{Show: show, ID: 20}), nil)
			if p, all := must(in.First(free)), must(in.Query(grid.Template{"show": show})); p.ID != 20 || len(all) != 12 {
				t.Error(p, all)
			}
			return nil
		}
		c.Deploy(func() *processingunit.Unit {
			u := processingunit.New("shop")
			book.Handle(u, func(ctx context.Context, tx *grid.Tx, r place) (place, error) {
				_, err := book.Call(ctx, g, r)
				is(err, grid.ErrInvalid)
				return r, script(tx, r.Show)
			})
			add.Handle(u, func(_ context.Context, tx *grid.Tx, r counter) (int, error) {
				for i := 0; places.In(tx).Write(place{Show: r.Name, ID: i}) == nil; i++ {
					r.N++
				}
				return r.N, nil
			})
			return u
		})
		for i := range 24 {
			must(places.Write(ctx, place{Show: "xy"[i%2:][:1], ID: i / 2}, grid.WithLease(5*time.Second)))
		}
		must(book.Call(ctx, g, place{Show: "x"}))
		is(g.Transact(ctx, func(tx *grid.Tx) error { return script(tx, "y") }), nil)
		_, err := add.Call(ctx, g, counter{Name: "without end"})
		is(err, grid.ErrTooLarge)
		for _, want := range []int{22, 0} { // a change keeps the lease
			if sold := all(t, places, grid.Template{"buyer": "ann"}); len(sold) != want {
				t.Errorf("%d places are sold, want %d", len(sold), want)
			}
			time.Sleep(6 * time.Second)
		}
	})
}

func all[T any](t *testing.T, s *grid.Space[T], f grid.Filter) (values []T) {
	for v, err := range s.Query(t.Context(), f) {
		values = append(values, must(v, err))
	}
	return values
}
