package processingunit_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/admin/unitload"
	"github.com/spacegrid/spacegrid/internal/proof/groupstest"
	"github.com/spacegrid/spacegrid/internal/service/dispatch"
	"github.com/spacegrid/spacegrid/internal/status/cost"
	"github.com/spacegrid/spacegrid/internal/status/overview"
	"github.com/spacegrid/spacegrid/processingunit"
)

// clubMember has an index on its card, and none on its address.
type clubMember struct {
	ID    string `grid:"id,key"`
	Card  string `grid:"card,index"`
	Email string `grid:"email"`
}

var (
	joinClub    = processingunit.Method[clubMember, bool]{Unit: "club", Name: "join"}
	findByCard  = processingunit.Method[clubMember, int]{Unit: "club", Name: "by-card"}
	findByEmail = processingunit.Method[clubMember, int]{Unit: "club", Name: "by-email"}
	visitClub   = processingunit.Service[clubMember, bool]{Unit: "club", Name: "visit"}
)

// club returns a unit whose method join searches once, reads one entry and writes two. It calls afterRead in each run.
// g is the handle of its service.
func club(g *grid.Grid, afterRead func()) *processingunit.Unit {
	u := processingunit.New("club")
	members, counters := processingunit.Space[clubMember](u, "members"), processingunit.Space[counter](u, "counters")
	join := func(_ context.Context, tx *grid.Tx, m clubMember) (bool, error) {
		if _, err := members.In(tx).First(grid.Template{"card": m.Card}); !errors.Is(err, grid.ErrNotFound) {
			return false, errors.Join(err, errEnough)
		}
		n, err := counters.In(tx).Read("members")
		if err != nil && !errors.Is(err, grid.ErrNotFound) {
			return false, err
		}
		afterRead()
		return true, errors.Join(members.In(tx).Write(m), counters.In(tx).Write(counter{Name: "members", N: n.N + 1}))
	}
	joinClub.Handle(u, join)
	visitClub.Handle(u, func(ctx context.Context, m clubMember) (bool, error) {
		return true, g.Transact(ctx, func(tx *grid.Tx) error { return errorOf(join(ctx, tx, m)) })
	})
	findByCard.Handle(u, func(_ context.Context, tx *grid.Tx, m clubMember) (int, error) {
		found, err := members.In(tx).Query(grid.Template{"card": m.Card})
		return len(found), err
	})
	findByEmail.Handle(u, func(_ context.Context, tx *grid.Tx, m clubMember) (int, error) {
		found, err := members.In(tx).Query(grid.Template{"email": m.Email})
		return len(found), err
	})
	return u
}

// costOf returns the totals of a function over all instances, without the time, and their means.
func costOf(t *testing.T, g *grid.Grid, unit, function string) (cost.Totals, *cost.PerCall) {
	t.Helper()
	time.Sleep(3 * time.Second) // until the workers have reported, and no cached load is left
	for _, f := range must(unitload.Read(t.Context(), g, unit)).Functions {
		if f.Name == function {
			f.Cost.Seconds = 0
			return f.Cost, f.PerCall
		}
	}
	t.Fatalf("unit %s has no function %s", unit, function)
	return cost.Totals{}, nil
}

// The cost of a method is exactly what its calls have done. A request id adds nothing, and a conflict adds one run. The
// transactions of a service count in the same way.
func TestCostOfAKnownMethod(t *testing.T) {
	groupstest.RunBoth(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		g, other, ctx := c.Dial(), c.Dial(), t.Context()
		var disturb atomic.Bool
		c.Deploy(func() *processingunit.Unit {
			return club(g, func() {
				if time.Sleep(2 * time.Millisecond); disturb.Swap(false) {
					must(must(grid.OpenSpace[counter](ctx, other, "counters")).Change(ctx, "members", grid.Add("n", 1)))
				}
			})
		})
		all := uint64(g.Partitions())
		if table := must(c.Member(0).Node().State(ctx)).Table; slices.Min(table) == slices.Max(table) {
			all = 1 // the group's index answers the search
		}
		must(joinClub.Call(ctx, g, clubMember{ID: "a", Card: "1"}))
		must(joinClub.CallOnce(ctx, g, "id", clubMember{ID: "b", Card: "2"}))
		got, mean := costOf(t, g, "club", "join")
		if want := (cost.Totals{Calls: 2, Runs: 2, Reads: 2, Writes: 4, Partitions: 2 * all}); got != want {
			t.Errorf("two calls cost %+v, want %+v", got, want)
		}
		if mean == nil || mean.Millis < 2 || mean.Reads != 1 || mean.Writes != 2 || mean.Partitions != float64(all) || mean.Conflicts != 0 {
			t.Errorf("a call costs %+v", mean)
		}

		disturb.Store(true)
		must(joinClub.Call(ctx, g, clubMember{ID: "c", Card: "3"}))
		if got, mean = costOf(t, g, "club", "join"); got != (cost.Totals{Calls: 3, Conflicts: 1, Runs: 4, Reads: 4, Writes: 8, Partitions: 4 * all}) || mean.Conflicts != 1.0/3 {
			t.Errorf("with a conflict: %+v, %+v", got, mean)
		}
		if mean.Reads != 4.0/3 || mean.Writes != 2 {
			t.Errorf("three calls have read four entries, and committed two each: %+v", mean)
		}

		disturb.Store(true)
		must(visitClub.Call(ctx, g, clubMember{ID: "d", Card: "4"}))
		if got, _ = costOf(t, g, "club", "visit"); got != (cost.Totals{Calls: 1, Conflicts: 1, Runs: 2, Reads: 2, Writes: 4, Partitions: 2 * all}) {
			t.Errorf("the service costs %+v", got)
		}
	})
}

// Each call counts once, whether a leader, a follower, a worker or the batch of a hot key runs it. A refusal writes nothing.
func TestCostOnEveryRoute(t *testing.T) {
	groupstest.RunBoth(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		var s workerShop
		s.deploy(t, c, c.Dial(), c.Dial(), c.Dial())
		g := c.Dial()
		before, _ := costOf(t, g, "carts", "add")
		s.sell(t, g, "cart")
		const sold, refused = cartCallers * cartsEach, cartCallers
		spread, _ := costOf(t, g, "carts", "add")
		// A worker's run is repeated without a conflict if it has used another group than its member expected.
		runs, writes := spread.Runs-before.Runs, spread.Writes-before.Writes
		if s.onWorkers.Load() == 0 || spread.Calls-before.Calls != sold+refused || runs < sold+refused ||
			spread.Reads-before.Reads != 2*runs || writes < 3*sold || writes > 3*(runs-refused) {
			t.Errorf("%d calls, with %d runs on workers, have changed %+v into %+v", sold+refused, s.onWorkers.Load(), before, spread)
		}

		var callers sync.WaitGroup
		for i := range cartCallers {
			callers.Go(func() {
				for range cartsEach {
					must(addOne.Call(t.Context(), g, cart{First: fmt.Sprint("cart-of", i%2), Rest: []string{"hot"}, Takes: cartWork}))
				}
			})
		}
		callers.Wait()
		hot, _ := costOf(t, g, "carts", "add")
		runs, conflicts := hot.Runs-spread.Runs, hot.Conflicts-spread.Conflicts
		if hot.Calls-spread.Calls != sold || conflicts == 0 || runs > sold+conflicts || hot.Reads-spread.Reads != 2*runs {
			t.Errorf("%d calls at a hot key have changed %+v into %+v", sold, spread, hot)
		}
	})
}

// missingIndexes returns the alarms index-missing of a new overview.
func missingIndexes(t *testing.T, c *gridtest.Cluster) []overview.Alarm {
	t.Helper()
	time.Sleep(overview.Fresh + time.Minute) // the entries of a space are counted less often
	v := must(c.Member(0).Node().Monitor().View(t.Context()))
	return slices.DeleteFunc(slices.Clone(v.Alarms), func(a overview.Alarm) bool { return a.Name != "index-missing" })
}

// A frequent search of a large space without an index is an alarm, until the index is added. The same search with an
// index is none. Only a user who may see the definitions of all spaces learns of the alarm or of the costs.
func TestASearchWithoutAnIndex(t *testing.T) {
	runSecured(t, 3, func(t *testing.T, c *gridtest.Cluster, login func(user, rules string) *grid.Grid) {
		g, ctx := c.Member(0), t.Context()
		c.Deploy(func() *processingunit.Unit { return club(g, func() {}) })
		members := must(grid.OpenSpace[clubMember](ctx, g, "members"))
		must(0, g.Transact(ctx, func(tx *grid.Tx) (err error) {
			for i := 0; i < 1000 && err == nil; i++ {
				err = members.In(tx).Write(clubMember{ID: fmt.Sprint(i), Card: fmt.Sprint(i), Email: fmt.Sprint(i, "@example.org")})
			}
			return err
		}))
		search := func(method processingunit.Method[clubMember, int], times int) {
			for range times {
				must(method.Call(ctx, g, clubMember{ID: "7", Card: "7", Email: "7@example.org"}))
			}
		}
		search(findByCard, 150)
		search(findByEmail, 1)
		if got := missingIndexes(t, c); len(got) > 0 {
			t.Errorf("after one scan: %+v", got)
		}
		search(findByEmail, 150)
		got := missingIndexes(t, c)
		if len(got) != 1 || got[0].Where != "unit club" || !strings.HasSuffix(got[0].Says, ": handler by-email searches space members (1,000 entries) by email.") ||
			!strings.Contains(got[0].Do, `",index" to that of email`) || !strings.HasPrefix(got[0].Command, "spacegrid space alter members --index email") {
			t.Errorf("after many scans: %+v", got)
		}

		for rules, may := range map[string]bool{"monitor": true, "call:club read:counters": false} {
			user := login(fmt.Sprint("user-", may), rules)
			_, loadErr := unitload.Read(ctx, user, "club")
			answer, err := must(engine.Router(user).Member(ctx, grid.MemberID(c.Name(0)))).Inspect(ctx, "overview")
			if may && (loadErr != nil || !strings.Contains(string(answer), "by email")) || !may && (!errors.Is(loadErr, grid.ErrDenied) || !errors.Is(err, grid.ErrDenied)) {
				t.Errorf("with the rules %q: %v, %v", rules, loadErr, err)
			}
		}

		type indexedMember struct {
			ID    string `grid:"id,key"`
			Card  string `grid:"card,index"`
			Email string `grid:"email,index"`
		}
		must(grid.OpenSpace[indexedMember](ctx, g, "members"))
		search(findByEmail, 150)
		if got := missingIndexes(t, c); len(got) > 0 {
			t.Errorf("with the index: %+v", got)
		}
	})
}

// The calls of timers have a cost of their own, which the HTTP port shows. It includes the removal of the timer.
func TestCostOfATimer(t *testing.T) {
	c := gridtest.New(t, 1)
	c.Deploy(clockUnit{}.with(t))
	base := serveHTTP(t, c.Member(0))
	setTimer(t, c.Member(0), "t", "n", time.Now())
	var load struct {
		Functions []dispatch.Function `json:"functions"`
	}
	c.Await("the timer has a cost", func() bool {
		_, text := sendHTTP(http.MethodGet, base+"/v1/units/clock/load", "")
		must(0, json.Unmarshal([]byte(text), &load))
		return slices.ContainsFunc(load.Functions, func(f dispatch.Function) bool {
			return f.Name == "remind.timer" && f.Cost.Calls == 1 && f.PerCall.Writes == 2
		})
	})
	if _, text := sendHTTP(http.MethodGet, base+"/metrics", ""); !strings.Contains(text, `spacegrid_unit_entries_written_total{kind="handler",name="remind.timer",unit="clock"} 2`) {
		t.Errorf("the metrics lack the timer's writes: %s", text)
	}
}
