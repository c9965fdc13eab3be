package integration_test

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/proof/groupstest"
)

// Both sides of a split go on writing, and each sees its own side's writes. Afterwards all views equal
// the space, every addition counts once, and every overwritten id is in the journal.
func TestBothSidesOfASplitWrite(t *testing.T) {
	for lone := range 3 { // the root of the tree, and its leaves
		gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
			const rounds, keys = 40, 5
			ctx := t.Context()
			var views []*grid.Eventual[cart]
			for i := range 3 {
				views = append(views, openCarts(t, c.Member(i)), openCarts(t, c.DialBeside(i)), openCarts(t, c.DialBeside(i)))
			}
			for k := range keys {
				check(t, views[0].Write(ctx, cart{ID: strconv.Itoa(k)}))
			}
			converged(t, c, views...)
			c.Split(lone)
			var wg sync.WaitGroup
			for i, v := range views {
				wg.Go(func() {
					for round := range rounds {
						err := v.Update(ctx, round%keys, func(x *cart) error {
							x.Tags = append(x.Tags, fmt.Sprintf("%d-%d", i, round))
							return nil
						})
						if err := errors.Join(err, v.Change(ctx, "counter", grid.Add("visits", 1), grid.OrCreate())); err != nil {
							t.Error(err)
						}
						time.Sleep(time.Duration(200+i) * time.Millisecond)
					}
				})
			}
			wg.Wait()
			a, b := views[3*lone+1], views[3*lone+2]
			check(t, a.Write(ctx, cart{ID: "minority"}))
			time.Sleep(10 * time.Millisecond)
			value(b.Read(ctx, "minority"))(t)
			wantError(t, a.Sync(within(t, time.Second)), grid.ErrUnavailable, "stay pending")
			if st := statsOf(t, c.Member(lone)); st.Eventual.Pending < 6*rounds || st.Eventual.PendingSeconds < 5 {
				t.Errorf("the lone member reports %+v", st.Eventual)
			}

			c.Heal()
			converged(t, c, views...)
			if n := value(a.Read(ctx, "counter"))(t).Visits; n != rounds*len(views) {
				t.Errorf("%d visits of %d", n, rounds*len(views))
			}
			kept := map[string]bool{}
			keep := func(x *cart) {
				for _, tag := range x.Tags {
					kept[tag] = true
				}
			}
			for x, err := range a.Query(ctx, nil) {
				check(t, err)
				keep(&x)
			}
			journal := collisions(t, c.Dial())
			for _, x := range journal {
				keep(x.Lost)
			}
			counted := 0
			for i := range 3 {
				counted += int(statsOf(t, c.Member(i)).Eventual.Collisions)
			}
			if len(kept) != rounds*len(views) || len(journal) == 0 || counted != len(journal) {
				t.Errorf("%d of %d ids are left; %d collisions, counted as %d", len(kept), rounds*len(views), len(journal), counted)
			}
		}, groupstest.PerMember)
	}
}

// Concurrent writes are merged by the documented rules. The loser is in the journal, and can be replayed.
func TestMergeRules(t *testing.T) {
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		ctx, g := t.Context(), c.Dial()
		major, minor := openCarts(t, c.Member(0)), openCarts(t, c.Member(2))
		for _, id := range []string{"fields", "newer", "older", "deleted", "mixed", "text"} {
			check(t, major.Write(ctx, cart{ID: id, Owner: "ann"}))
		}
		converged(t, c, major, minor)
		c.Split(2)
		check(t, errors.Join(
			minor.Change(ctx, "fields", grid.Set("note", "minor")), minor.Write(ctx, cart{ID: "older", Owner: "minor"}),
			minor.Change(ctx, "mixed", grid.Set("note", "minor"), grid.Add("visits", 1)), minor.Change(ctx, "text", grid.Add("visits", 1)),
		))
		time.Sleep(time.Second)
		check(t, errors.Join(
			major.Change(ctx, "fields", grid.Set("owner", "major")), major.Write(ctx, cart{ID: "older", Owner: "major"}),
			major.Write(ctx, cart{ID: "newer", Owner: "major"}), errorOf(major.Delete(ctx, "deleted")),
			major.Change(ctx, "mixed", grid.Set("note", "major")), errorOf(major.Delete(ctx, "text")), major.Sync(ctx),
		))
		time.Sleep(time.Second)
		check(t, errors.Join(minor.Write(ctx, cart{ID: "newer", Owner: "minor"}), minor.Write(ctx, cart{ID: "deleted", Owner: "minor"})))
		c.Heal()
		got := fmt.Sprint(converged(t, c, major, minor))
		if want := "map[fields:{fields major minor 0 []} mixed:{mixed ann major 1 []} newer:{newer minor  0 []} older:{older major  0 []}]"; got != want {
			t.Errorf("the space is\n%s, want\n%s", got, want)
		}
		var lines []string
		for _, x := range collisions(t, g) {
			lines = append(lines, fmt.Sprintf("%s %s %s %s %s%s %t", x.Key, x.Reason, x.Op, x.Instance, x.Lost.Owner, x.Lost.Note, x.Kept != nil))
			if x.Key == "deleted" || x.Key == "mixed" {
				check(t, g.ReplayCollision(ctx, "carts", x.ID))
				wantError(t, g.ReplayCollision(ctx, "carts", x.ID), grid.ErrNotFound, x.ID)
			}
		}
		slices.Sort(lines)
		want := []string{
			"deleted removed write m3 minor false", "mixed outdated change m3 minor true", "newer overwritten write m3 major true",
			"older outdated write m3 minor true", "text unfit change m3  false",
		}
		if !slices.Equal(lines, want) {
			t.Errorf("the journal is\n%q, want\n%q", lines, want)
		}
		if all := converged(t, c, major, minor); all["deleted"] != "{deleted minor  0 []}" || all["mixed"] != "{mixed ann minor 1 []}" {
			t.Errorf("after the replays: %v", all)
		}
	}, groupstest.PerMember)
}

// Additions count once although leaders die and links change under them.
func TestAdditionsCountOnce(t *testing.T) {
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		const adds = 400
		ctx := t.Context()
		views := []*grid.Eventual[cart]{openCarts(t, c.Dial()), openCarts(t, c.Dial()), openCarts(t, c.Dial())}
		var wg sync.WaitGroup
		for _, v := range views {
			wg.Go(func() {
				for i := range adds {
					if err := v.Change(ctx, i%8, grid.Add("visits", 1), grid.OrCreate()); err != nil {
						t.Error(err)
					}
					time.Sleep(25 * time.Millisecond)
				}
			})
		}
		for member := range 3 {
			time.Sleep(time.Second)
			c.Kill(member)
			time.Sleep(time.Second)
			c.Start(member)
			c.Ready()
		}
		wg.Wait()
		converged(t, c, append(views, openCarts(t, c.Member(0)))...)
		if sum := value(views[0].Aggregate(ctx, nil, grid.Sum("visits")))(t).Rows[0].Values[0]; sum != int64(adds*len(views)) {
			t.Errorf("%v visits of %d", sum, adds*len(views))
		}
	}, groupstest.PerMember)
}

// Writes reach their leaders around a link of the tree that is cut, long before gossip notices anything.
func TestAntiEntropyBridgesTheTree(t *testing.T) {
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		leaf := openCarts(t, c.Member(2))
		c.Cut(0, 2)
		time.Sleep(5 * time.Second)
		for i := range 30 {
			check(t, leaf.Write(t.Context(), cart{ID: strconv.Itoa(i)}))
		}
		carts := value(grid.OpenSpace[cart](t.Context(), c.Dial(), "carts"))(t)
		time.Sleep(2 * time.Second)
		if n := value(carts.Count(t.Context(), nil))(t); n != 30 {
			t.Errorf("%d of 30 writes are committed", n)
		}
	}, groupstest.PerMember)
}

// A client that was cut off for an hour brings back nothing that was deleted meanwhile. What it wrote
// to deleted entries is in the journal.
func TestNothingDeletedReturns(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		ctx := t.Context()
		member, frozen := openCarts(t, c.Member(0)), openCarts(t, c.Dial())
		for i := range 20 {
			check(t, frozen.Write(ctx, cart{ID: strconv.Itoa(i)}))
		}
		c.Slow(0, 50*time.Millisecond)
		check(t, frozen.Write(ctx, cart{ID: "in flight"}))
		c.Await("the member has the write", func() bool { return errorOf(member.Read(ctx, "in flight")) == nil })
		c.Isolate(0) // the client has not heard that this one is committed
		check(t, frozen.Write(ctx, cart{ID: "0", Note: "late"}))
		for x, err := range member.Query(ctx, nil) {
			check(t, errors.Join(err, errorOf(member.Delete(ctx, x.ID))))
		}
		time.Sleep(time.Minute)
		c.Heal()
		if all, journal := converged(t, c, member, frozen), collisions(t, c.Dial()); len(all) != 0 || len(journal) != 1 || journal[0].Lost.Note != "late" {
			t.Errorf("the space has %v, and the journal %+v", all, journal)
		}
	})
}

// A member whose clock is minutes ahead stamps by the others' clocks, so it does not win against later writes.
func TestAWrongClockIsOutvoted(t *testing.T) {
	ahead := gridtest.WithConfig(func(c *grid.Config) {
		c.Tune = func(n *cluster.NodeConfig) {
			if n.Name == "m3" {
				n.Wall = func() time.Time { return time.Now().Add(10 * time.Minute) }
			}
		}
	})
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		ctx := t.Context()
		right, wrong := openCarts(t, c.Member(0)), openCarts(t, c.Member(2))
		c.Split(2)
		time.Sleep(30 * time.Second)
		check(t, wrong.Write(ctx, cart{ID: "a", Owner: "first"}))
		time.Sleep(time.Second)
		check(t, right.Write(ctx, cart{ID: "a", Owner: "second"}))
		c.Heal()
		if all := converged(t, c, right, wrong); all["a"] != "{a second  0 []}" {
			t.Errorf("the space has %v", all)
		}
	}, ahead)
}

// What needs one order of all writes is refused with a hint, whether or not the handle has the space open.
func TestWhatAnEventualSpaceRefuses(t *testing.T) {
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		ctx := t.Context()
		view := openCarts(t, c.Member(0))
		for _, g := range []*grid.Grid{c.Member(0), c.Dial()} {
			s := value(grid.OpenSpace[cart](ctx, g, "carts"))(t)
			value(s.Write(ctx, cart{ID: "a"}))(t)
			for what, err := range map[string]error{
				"takes":               errorOf(s.TakeMatch(ctx, grid.Template{"owner": ""})),
				"claims":              errorOf(s.ClaimMatch(ctx, grid.Template{"owner": ""}, grid.ClaimOptions{})),
				"conditions":          errorOf(s.Write(ctx, cart{ID: "b"}, grid.IfAbsent())),
				"bounds on additions": errorOf(s.Change(ctx, "a", grid.Add("visits", 1).Min(0))),
				"transactions":        g.Transact(ctx, func(tx *grid.Tx) error { return s.In(tx).Write(cart{ID: "b"}) }),
			} {
				wantError(t, err, grid.ErrInvalid, "does not support "+what)
			}
			wantError(t, errorOf(s.Write(ctx, cart{ID: "b", Note: strings.Repeat("x", space.MaxEventualBytes)})), grid.ErrTooLarge, "at most 262144")
			wantError(t, g.DropSpace(ctx, "carts-collisions"), grid.ErrSpaceConflict, "drop that first")
		}
		if all := converged(t, c, view); len(all) != 1 {
			t.Errorf("the space has %v", all)
		}
		openPrices(t, c.Member(0), grid.ViewOptions{})
		wantError(t, errorOf(grid.OpenEventual[price](ctx, c.Member(0), "prices")), grid.ErrSpaceConflict, "is replicated")
	})
}

// A lease counts from the write. It ends on time in a view that is cut off, and one that was renewed
// in time throughout a split survives it.
func TestLeasesOfPendingWrites(t *testing.T) {
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		ctx := t.Context()
		v := openCarts(t, c.Member(2))
		c.Split(2)
		check(t, v.Write(ctx, cart{ID: "brief"}, grid.WithLease(2*time.Second)))
		for i := range 3 * space.MaxMerged {
			check(t, v.Write(ctx, cart{ID: "session", Visits: i}, grid.WithLease(20*time.Second)))
			time.Sleep(10 * time.Millisecond)
		}
		wantError(t, errorOf(v.Read(ctx, "brief")), grid.ErrNotFound, "")
		c.Heal()
		check(t, v.Sync(within(t, 10*time.Second)))
		time.Sleep(1500 * time.Millisecond)
		if all := converged(t, c, v); len(all) != 1 || len(collisions(t, c.Dial())) != 0 || all["session"] == "" {
			t.Errorf("the space has %v", all)
		}
		time.Sleep(20 * time.Second)
		wantError(t, errorOf(v.Read(ctx, "session")), grid.ErrNotFound, "")
	}, groupstest.PerMember)
}

// Writes wait at the limit of pending bytes. Close counts the writes that it could not commit.
func TestPendingWritesAreBoundedAndCounted(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		g := c.Dial()
		v := openCarts(t, g)
		c.Isolate(0)
		large, written := cart{ID: "a", Note: strings.Repeat("x", 250<<10)}, -1
		var err error
		for ; err == nil && written < 1000; written++ {
			err = v.Write(within(t, time.Second), large)
		}
		if wantError(t, err, grid.ErrUnavailable, "64 MiB of writes"); written != 262 {
			t.Errorf("%d writes were taken", written)
		}
		if err := g.Close(); err == nil || !strings.Contains(err.Error(), `262 writes to the eventual space "carts"`) {
			t.Errorf("Close returns %v", err)
		}
	})
}
