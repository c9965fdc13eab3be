package integration_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/proof/groupstest"
	"github.com/spacegrid/spacegrid/processingunit"
)

// eachKind runs a test with a view of each source: shared by a member, relayed to a client, and read
// from replicas by either.
func eachKind(t *testing.T, body func(t *testing.T, c *gridtest.Cluster, g *grid.Grid)) {
	t.Helper()
	for _, mode := range []space.Distribution{space.Partitioned, space.Replicated} {
		for _, where := range []string{"alone", "member", "client"} {
			t.Run(mode.String()+"/"+where, func(t *testing.T) {
				gridtest.Run(t, map[string]int{"alone": 1, "member": 3, "client": 3}[where], func(t *testing.T, c *gridtest.Cluster) {
					g := c.Member(0)
					if where == "client" {
						g = c.Dial()
					}
					value(g.CreateSpace(t.Context(), space.Definition{Name: "prices", Shape: space.ShapeFields, Key: "id", Mode: mode}))(t)
					body(t, c, g)
				})
			})
		}
	}
}

// A view has what was written before it was opened, and shows each write of its own handle at once,
// by whichever route that was made. It does not wait for raft's commit timeout.
func TestReadYourWrites(t *testing.T) {
	eachKind(t, func(t *testing.T, c *gridtest.Cluster, g *grid.Grid) {
		ctx := t.Context()
		var inHandler *grid.Space[price]
		c.Deploy(func() *processingunit.Unit {
			u := processingunit.New("shop")
			inHandler = processingunit.Space[price](u, "prices")
			prices := inHandler
			processingunit.Handle(u, "set", func(_ context.Context, tx *grid.Txn, p price) (bool, error) { return true, prices.In(tx.Tx).Write(p) })
			return u
		})
		value(value(grid.OpenSpace[price](ctx, c.Dial(), "prices"))(t).Write(ctx, price{"early", "a", 1}))(t)
		v := openPrices(t, g, grid.ViewOptions{})
		s := v.Space()
		if p := value(v.Read(ctx, "early"))(t); p.Cents != 1 {
			t.Errorf("written before the opening: %+v", p)
		}
		set := func(p price) error { return errorOf(s.Write(ctx, p)) }
		writes := map[string]func(price) error{
			"write": set,
			"change": func(p price) error {
				return errorOf(s.Change(ctx, p.ID, grid.Set("shop", p.Shop), grid.Set("cents", p.Cents), grid.OrCreate()))
			},
			"transaction": func(p price) error { return g.Transact(ctx, func(tx *grid.Tx) error { return s.In(tx).Write(p) }) },
			"two-phase commit": func(p price) error {
				return g.Transact(ctx, func(tx *grid.Tx) error { return errors.Join(s.In(tx).Write(price{"early", "a", 1}), s.In(tx).Write(p)) })
			},
			"handler": func(p price) error {
				return errorOf(g.Call(ctx, "shop", "set", []byte(p.ID), value(grid.Marshal(p))(t)))
			},
		}
		began, n := time.Now(), 0
		for name, write := range writes {
			for range 12 {
				n++
				want := price{strconv.Itoa(n), name, n}
				check(t, write(want))
				if got, err := v.Read(ctx, want.ID); err != nil || got != want {
					t.Errorf("after a %s: %+v, %v", name, got, err)
				}
			}
			if got := value(v.Count(ctx, grid.Template{"shop": name}))(t); got != 12 {
				t.Errorf("%d entries of a %s", got, name)
			}
		}
		for i := 1; i <= 12; i++ {
			value(s.Delete(ctx, i))(t)
			wantError(t, errorOf(v.Read(ctx, i)), grid.ErrNotFound, "")
		}
		if took := time.Since(began); took > 2*time.Second {
			t.Errorf("72 writes with their reads took %v of simulated time", took)
		}
	})
}

// Claimed and expired entries are absent from a view, and entries enter and leave a filtered one.
func TestWhatAViewShows(t *testing.T) {
	eachKind(t, func(t *testing.T, c *gridtest.Cluster, g *grid.Grid) {
		ctx := t.Context()
		s := value(grid.OpenSpace[price](ctx, c.Dial(), "prices"))(t)
		for i := range 10 {
			value(s.Write(ctx, price{strconv.Itoa(i), "a", i}))(t)
		}
		all, cheap := openPrices(t, g, grid.ViewOptions{}), openPrices(t, g, grid.ViewOptions{Where: grid.Where("cents < ?", 5)})
		shows := func(when string, wantAll, wantCheap int64) {
			t.Helper()
			check(t, errors.Join(all.Sync(ctx), cheap.Sync(ctx)))
			if a, b := value(all.Count(ctx, nil))(t), value(cheap.Count(ctx, grid.Template{"shop": "a"}))(t); a != wantAll || b != wantCheap {
				t.Errorf("%s: %d and %d entries, want %d and %d", when, a, b, wantAll, wantCheap)
			}
		}
		shows("at first", 10, 5)
		value(s.Write(ctx, price{"0", "a", 100}))(t)
		shows("one is too dear", 10, 4)
		value(s.Write(ctx, price{"9", "a", 1}))(t)
		shows("another is cheap", 10, 5)
		claim := value(s.Claim(ctx, "1", grid.ClaimOptions{}))(t)
		shows("one is claimed", 9, 4)
		check(t, claim.Nack(ctx, grid.NackOptions{}))
		shows("it is released", 10, 5)
		value(s.Write(ctx, price{"2", "a", 2}, grid.WithLease(time.Second)))(t)
		shows("one has a lease", 10, 5)
		time.Sleep(time.Second)
		wantError(t, errorOf(all.Read(ctx, "2")), grid.ErrNotFound, "")
		shows("that has ended", 9, 4)
		value(g.AlterSpace(ctx, "prices", grid.Alteration{AddIndexes: []space.Index{{Name: "cents", Fields: []string{"cents"}, Ordered: true}}}))(t)
		shows("with a new index", 9, 4)
		sum := value(all.Aggregate(ctx, grid.Where("cents >= 7"), grid.Sum("cents")))(t)
		if got := sum.Rows[0].Values[0]; got != int64(115) {
			t.Errorf("the sum is %v", got)
		}

		check(t, cheap.Close())
		wantError(t, errorOf(cheap.Read(ctx, "1")), grid.ErrClosed, "prices")
		check(t, g.DropSpace(ctx, "prices"))
		c.Await("the view ends", func() bool { return errors.Is(errorOf(all.Read(ctx, "1")), grid.ErrNoSpace) })
	})
}

// Without a quorum a view answers until MaxStale, then fails with ErrStale, and recovers by itself.
func TestStaleViewsSaySo(t *testing.T) {
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		ctx := t.Context()
		writer := openPrices(t, c.Member(0), grid.ViewOptions{}).Space()
		value(writer.Write(ctx, price{"a", "a", 1}))(t)
		o := grid.ViewOptions{MaxStale: 2 * time.Second}
		worker := c.DialBeside(2)
		views := []*grid.View[price]{openPrices(t, c.Member(2), o), openPrices(t, worker, o)}
		forever := openPrices(t, worker, grid.ViewOptions{MaxStale: grid.Forever})
		c.Split(2)
		time.Sleep(time.Second)
		for _, v := range views {
			value(v.Read(ctx, "a"))(t)
		}
		value(writer.Write(ctx, price{"a", "a", 2}))(t)
		time.Sleep(1100 * time.Millisecond)
		for _, v := range views {
			err := errorOf(v.Read(ctx, "a"))
			wantError(t, err, grid.ErrStale, "prices")
			wantError(t, err, grid.ErrUnavailable, "2s are allowed")
			wantError(t, errorOf(v.Count(ctx, nil)), grid.ErrStale, "")
			wantError(t, v.Sync(within(t, time.Second)), grid.ErrUnavailable, "has not caught up")
		}
		if p := value(forever.Read(ctx, "a"))(t); p.Cents != 1 || forever.Age() < 2*time.Second {
			t.Errorf("without a bound: %+v at age %v", p, forever.Age())
		}
		c.Heal()
		for _, v := range views {
			c.Await("the view recovers", func() bool { return errorOf(v.Read(ctx, "a")) == nil })
			if p := value(v.Read(ctx, "a"))(t); p.Cents != 2 {
				t.Errorf("after the split: %+v", p)
			}
		}
	})
}

// Through the loss of each member, a view has every write that was acknowledged longer ago than its
// age, never goes back, and does not become stale as long as its process reaches a majority.
func TestNeverOlderThanItSays(t *testing.T) {
	for _, mode := range []space.Distribution{space.Partitioned, space.Replicated} {
		gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
			const keys = 12
			ctx, stop := context.WithCancel(t.Context())
			value(c.Member(0).CreateSpace(ctx, space.Definition{Name: "prices", Shape: space.ShapeFields, Key: "id", Mode: mode}))(t)
			s := value(grid.OpenSpace[price](ctx, c.Dial(), "prices"))(t)
			var mu sync.Mutex
			var acked []time.Time // of the value n, to the key n%keys
			var wg sync.WaitGroup
			wg.Go(func() {
				for n := 0; ctx.Err() == nil; time.Sleep(40 * time.Millisecond) {
					if errorOf(s.Write(ctx, price{strconv.Itoa(n % keys), "a", n})) == nil {
						mu.Lock()
						acked, n = append(acked, time.Now()), n+1
						mu.Unlock()
					}
				}
			})
			for range 3 {
				v := openPrices(t, c.Dial(), grid.ViewOptions{MaxStale: 8 * time.Second})
				wg.Go(func() {
					var seen [keys]int
					for i := 0; ctx.Err() == nil; i++ {
						time.Sleep(30 * time.Millisecond)
						bound := time.Now().Add(-v.Age())
						p, err := v.Read(t.Context(), i%keys)
						if errors.Is(err, grid.ErrNotFound) {
							p.Cents, err = i%keys-keys, nil
						}
						mu.Lock()
						if next := p.Cents + keys; err != nil || i >= keys && p.Cents < seen[i%keys] || next < len(acked) && acked[next].Before(bound) {
							t.Errorf("%s: key %d has %d after %d, at age %v: %v", mode, i%keys, p.Cents, seen[i%keys], v.Age(), err)
							stop()
						}
						mu.Unlock()
						seen[i%keys] = p.Cents
					}
				})
			}
			for member := range 3 {
				c.Split(member) // its clients still reach it, and must find a better one
				time.Sleep(9 * time.Second)
				c.Heal()
				c.Ready()
				c.Kill(member)
				time.Sleep(2 * time.Second)
				c.Start(member)
				c.Ready()
			}
			stop()
			wg.Wait()
		}, groupstest.PerMember)
	}
}

// A client that has missed more than the relay keeps gets snapshots. It serves its old content until
// each is complete, and ends up equal to the space.
func TestAFrozenClientLoadsAgain(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		const entries = 600
		ctx := t.Context()
		s := openPrices(t, c.Member(0), grid.ViewOptions{}).Space()
		write := func(cents int) {
			for i := range entries {
				value(s.Write(ctx, price{strconv.Itoa(i), strings.Repeat("x", 4000), cents}))(t)
			}
		}
		write(0)
		value(s.Write(ctx, price{ID: "doomed"}))(t)
		v := openPrices(t, c.Dial(), grid.ViewOptions{MaxStale: grid.Forever})
		c.Isolate(0)
		time.Sleep(3 * time.Second)
		value(s.Delete(ctx, "doomed"))(t)
		for cents := range 5 {
			write(cents + 1)
		}
		c.Slow(0, time.Millisecond)
		c.Heal()
		for deadline := time.Now().Add(time.Minute); v.Age() > time.Second && time.Now().Before(deadline); time.Sleep(time.Millisecond) {
			if n := value(v.Count(ctx, nil))(t); n < entries {
				t.Fatalf("the view shows %d entries while it loads", n)
			}
		}
		key := func(p price) string { return p.ID }
		if got := content(t, v.Query(ctx, nil), key); len(got) != entries || !maps.Equal(got, content(t, s.Query(ctx, nil), key)) {
			t.Errorf("the view has %d entries, and differs from the space", len(got))
		}
	})
}

// A space refuses to grow beyond its maximum size, and a view closes beyond its own. Both say why.
func TestSizeLimits(t *testing.T) {
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		ctx, g := t.Context(), c.Dial()
		value(g.CreateSpace(ctx, space.Definition{Name: "prices", Shape: space.ShapeFields, Key: "id", Mode: space.Replicated, MaxSize: 64 << 10}))(t)
		small := openPrices(t, g, grid.ViewOptions{MaxBytes: 16 << 10})
		s, long := small.Space(), strings.Repeat("x", 1000)
		var err error
		n := 0
		for ; err == nil && n < 200; n++ {
			err = errorOf(s.Write(ctx, price{strconv.Itoa(n), long, 1}))
			time.Sleep(100 * time.Millisecond)
		}
		if wantError(t, err, grid.ErrTooLarge, "maximum size of 65536 bytes"); n < 50 || n > 70 {
			t.Errorf("write %d was refused", n)
		}
		time.Sleep(time.Second)
		// The index was added while the members were loading their views. Each must have it in every partition.
		for i := range 3 {
			if st := statsOf(t, c.Member(i)); st.Bytes != statsOf(t, c.Member(0)).Bytes || st.Bytes < st.MaxSize {
				t.Errorf("member %d has %+v, and the first one %d bytes", i, st, statsOf(t, c.Member(0)).Bytes)
			}
		}
		wantError(t, errorOf(small.Read(ctx, "0")), grid.ErrTooLarge, "MaxBytes")
		wantError(t, errorOf(grid.OpenView[price](ctx, g, "prices", grid.ViewOptions{MaxBytes: 1 << 10})), grid.ErrTooLarge, "1024 bytes")
		wantError(t, errorOf(s.Change(ctx, "0", grid.Set("shop", long+long))), grid.ErrTooLarge, "")
		value(s.Write(ctx, price{"0", long, 2}))(t)
		value(s.Change(ctx, "0", grid.Add("cents", 1)))(t)
		value(g.AlterSpace(ctx, "prices", grid.Alteration{MaxSize: new(int64(1 << 20))}))(t)
		c.Await("the space takes writes again", func() bool { return errorOf(s.Write(ctx, price{"new", long, 1})) == nil })
	})
}

// A transaction reads from the view at first. If that was out of date, it runs again with the leader's entry.
func TestTransactionsValidateWhatTheViewShowed(t *testing.T) {
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		ctx, g := t.Context(), c.Dial()
		v, other := openPrices(t, g, grid.ViewOptions{}), openPrices(t, c.Member(0), grid.ViewOptions{}).Space()
		value(v.Space().Write(ctx, price{"a", "a", 1}))(t)
		var saw []int
		errTooCheap := errors.New("too cheap")
		err := g.Transact(ctx, func(tx *grid.Tx) error {
			p, err := v.In(tx).Read("a")
			if saw = append(saw, p.Cents); err != nil || len(saw) == 1 {
				return errors.Join(err, errorOf(other.Write(ctx, price{"a", "a", 10})), errTooCheap)
			}
			p.Cents++
			return v.Space().In(tx).Write(p)
		})
		if p := value(v.Read(ctx, "a"))(t); err != nil || p.Cents != 11 || fmt.Sprint(saw) != "[1 10]" {
			t.Errorf("it saw %v and left %+v: %v", saw, p, err)
		}
	})
}

// A handler reads keys of any partition from its unit's view, which is loaded when the unit is ready.
func TestHandlersReadAView(t *testing.T) {
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		ctx, g := t.Context(), c.Dial()
		s := openPrices(t, g, grid.ViewOptions{}).Space()
		for i := range 20 {
			value(s.Write(ctx, price{strconv.Itoa(i), "a", i}))(t)
		}
		c.Deploy(func() *processingunit.Unit {
			u := processingunit.New("shop")
			prices := processingunit.View[price](u, "prices", grid.ViewOptions{})
			processingunit.Handle(u, "total", func(ctx context.Context, _ *grid.Txn, ids []int) (total int, _ error) {
				for _, id := range ids {
					p, err := prices.Read(ctx, id)
					if err != nil {
						return 0, err
					}
					total += p.Cents
				}
				return total, nil
			})
			return u
		})
		var total int
		check(t, grid.Unmarshal(value(g.Call(ctx, "shop", "total", []byte("k"), value(grid.Marshal([]int{1, 7, 19}))(t)))(t), &total))
		if total != 27 {
			t.Errorf("the total is %d", total)
		}
	})
}
