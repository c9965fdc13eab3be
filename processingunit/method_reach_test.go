package processingunit_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/proof/groupstest"
	"github.com/spacegrid/spacegrid/processingunit"
)

// ticketOrder has a key that is unrelated to its customer and to its show.
type ticketOrder struct {
	ID       string `grid:"id,key"`
	Customer string `grid:"customer,index"`
}

type ticketRequest struct {
	Show     string `grid:"show,routing"`
	Customer string `grid:"customer"`
	ID       string `grid:"id"`
}

var buyTicket = processingunit.Method[ticketRequest, int]{Unit: "tickets", Name: "buy"}

// A method's query finds the matches of all partitions, and no concurrent call can add one unseen. So a limit on a
// customer's orders holds, although the calls have different routing keys.
func TestAMethodSearchesAllPartitions(t *testing.T) {
	const limit, customers, tries = 3, 4, 8
	groupstest.RunBoth(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		c.Deploy(func() *processingunit.Unit {
			u := processingunit.New("tickets")
			orders := processingunit.Space[ticketOrder](u, "orders")
			buyTicket.Handle(u, func(_ context.Context, tx *grid.Tx, r ticketRequest) (int, error) {
				have, err := orders.In(tx).Query(grid.Template{"customer": r.Customer})
				if err != nil || len(have) >= limit {
					return 0, errors.Join(err, errEnough)
				}
				return len(have), orders.In(tx).Write(ticketOrder{ID: r.ID, Customer: r.Customer})
			})
			return u
		})
		g := c.Dial()
		var wg sync.WaitGroup
		var seen [customers][limit]atomic.Int32
		for i := range customers * tries {
			wg.Go(func() {
				r := ticketRequest{Show: fmt.Sprint("show", i), Customer: fmt.Sprint(i % customers), ID: fmt.Sprint("order", i)}
				if had, err := buyTicket.Call(t.Context(), g, r); err == nil {
					seen[i%customers][had].Add(1)
				} else if !errors.Is(err, errEnough) {
					t.Error(err)
				}
			})
		}
		wg.Wait()
		for customer := range seen {
			for had := range limit {
				if n := seen[customer][had].Load(); n != 1 {
					t.Errorf("%d calls of customer %d have found %d orders, want 1", n, customer, had)
				}
			}
		}
		if n := must(must(grid.OpenSpace[ticketOrder](t.Context(), g, "orders")).Count(t.Context(), nil)); n != customers*limit {
			t.Errorf("%d orders, want %d", n, customers*limit)
		}
	})
}

// AllowPartialQuery confines a search to the request's partition, also in a call that uses other groups. A method that
// was added with HandleAcross ignores it.
func TestAllowPartialQuery(t *testing.T) {
	groupstest.RunBoth(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		c.Deploy(func() *processingunit.Unit {
			u := processingunit.New("carts")
			counters, others := processingunit.Space[counter](u, "counters"), processingunit.Space[counter](u, "others")
			serve := func(_ context.Context, tx *grid.Tx, r cart) (int, error) {
				for _, name := range r.Rest {
					must(0, ignoreDiscarded(others.In(tx).Write(counter{Name: name})))
				}
				if r.Limit > 0 {
					tx.AllowPartialQuery("counters")
				}
				found, err := counters.In(tx).Query(nil)
				return len(found), err
			}
			addOne.Handle(u, serve)
			checkout.HandleAcross(u, serve)
			return u
		})
		g, ctx, many := c.Dial(), t.Context(), []string{"a", "b", "c", "d", "e", "f", "g", "h"}
		must(openAudited(t, g).Write(ctx, counter{Name: keyElsewhere(g, leftKey)}))
		got := [...]int{
			must(addOne.Call(ctx, g, cart{First: leftKey})), must(addOne.Call(ctx, g, cart{First: leftKey, Limit: 1})),
			must(addOne.Call(ctx, g, cart{First: leftKey, Limit: 1, Rest: many})), must(checkout.Call(ctx, g, cart{First: leftKey, Limit: 1})),
		}
		whole := int(must(counters(t, g, "counters").Count(ctx, nil)))
		home := 0
		for _, key := range visibleKeys(ctx, g, "counters") {
			if space.PartitionOf([]byte(key), g.Partitions()) == space.PartitionOf([]byte(leftKey), g.Partitions()) {
				home++
			}
		}
		if home >= whole {
			t.Fatalf("all %d entries are in one partition", whole)
		}
		if want := [...]int{whole, home, home, whole}; got != want {
			t.Errorf("the queries have found %v entries, want %v", got, want)
		}
	})
}

// ignoreDiscarded drops the error that ends a run which has met another group.
func ignoreDiscarded(err error) error {
	if errors.Is(err, grid.ErrUnavailable) {
		return nil
	}
	return err
}

// A call commits under its caller's identity, whatever it touches and in any number of groups: it leaves no deduplication
// record. The calls for a hot key run a few times at most, also if that key is not their routing key.
func TestCallsForAHotKeyShareCommits(t *testing.T) {
	const callers, each = 60, 10
	for name, request := range map[string]func(caller, n int) cart{
		"routed by it":  func(caller, n int) cart { return cart{First: "hot", Order: fmt.Sprint("order", caller, "-", n)} },
		"own keys":      func(caller, _ int) cart { return cart{First: fmt.Sprint("cart", caller), Rest: []string{"hot"}} },
		"two hot items": func(caller, _ int) cart { return cart{First: fmt.Sprint("item", caller%2), Rest: []string{"hot"}} },
	} {
		t.Run(name, func(t *testing.T) {
			groupstest.RunBoth(t, 3, func(t *testing.T, c *gridtest.Cluster) {
				var runs cartRuns
				runs.deploy(t, c, 0, 1, 2)
				g := c.Dial()
				var wg sync.WaitGroup
				for i := range callers {
					wg.Go(func() {
						for n := range each {
							if _, err := addOne.Call(t.Context(), g, request(i, n)); err != nil {
								t.Error(err)
							}
						}
					})
				}
				wg.Wait()
				wantCounts(t, g, map[string]int{"hot": callers * each})
				if runs.sum() > 4*callers*each {
					t.Errorf("%d runs for %d calls", runs.sum(), callers*each)
				}
				if _, err := g.Describe(t.Context(), access.AnswerSpace); !errors.Is(err, grid.ErrNoSpace) {
					t.Errorf("there is a space of deduplication records: %v", err)
				}
			})
		})
	}
}

// Calls for a hot key that share commits across groups take effect once each, and get their own responses, whichever member
// is killed meanwhile. After that one member leads two groups.
func TestSharedCommitsOutliveTheirCoordinator(t *testing.T) {
	const callers, each = 24, 8
	for victim := range 3 {
		gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
			var runs cartRuns
			runs.deploy(t, c, 0, 1, 2)
			g, want := c.Dial(), map[string]int{"hot": callers * each, "total": callers * each, "half": callers / 2 * each}
			var wg sync.WaitGroup
			wg.Go(func() {
				for runs.sum() < callers*each*3/4 {
					time.Sleep(time.Millisecond)
				}
				c.Kill(victim)
			})
			var responses [callers/2*each + 1]atomic.Int32
			for i := range callers {
				own := fmt.Sprint("own", i)
				want[own] = each
				r := cart{First: "half", Rest: []string{own, "hot", "total"}, Takes: 100 * time.Microsecond}
				if i%2 == 1 {
					r.First, r.Rest = own, r.Rest[1:]
				}
				wg.Go(func() {
					for n := 1; n <= each; n++ {
						got, err := addOne.Call(t.Context(), g, r)
						if err != nil || i%2 == 1 && got != n || i%2 == 0 && responses[got].Add(1) > 1 {
							t.Errorf("call %d for %s: %d, %v", n, r.First, got, err)
						}
					}
				})
			}
			wg.Wait()
			wantCounts(t, g, want)
		}, groupstest.PerMember)
	}
}

// A refusal rests on reads that held together, in all partitions. The handler reads two entries whose sum is constant,
// with a pause in which transfers commit.
func TestARefusalRestsOnOneState(t *testing.T) {
	groupstest.RunBoth(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		far := keyElsewhere(c.Member(0), "near")
		var torn atomic.Int32
		c.Deploy(func() *processingunit.Unit {
			u := processingunit.New("carts")
			counters := processingunit.Space[counter](u, "counters")
			addOne.Handle(u, func(_ context.Context, tx *grid.Tx, r cart) (int, error) { return r.run(tx, counters) })
			checkout.Handle(u, func(_ context.Context, tx *grid.Tx, r cart) (int, error) {
				first, err := counters.In(tx).Read(r.Rest[0])
				time.Sleep(3 * time.Millisecond)
				second, other := counters.In(tx).Read(r.Rest[1])
				if err = errors.Join(err, other); err == nil && first.N != second.N {
					torn.Add(1)
					return 0, processingunit.Refuse("%d and %d", first.N, second.N)
				}
				return 0, errors.Join(err, errEnough)
			})
			return u
		})
		g, ctx, both := c.Dial(), t.Context(), cart{First: "near", Rest: []string{far}}
		must(addOne.Call(ctx, g, both))
		var wg sync.WaitGroup
		wg.Go(func() {
			for range 40 {
				must(addOne.Call(ctx, g, both))
				time.Sleep(5 * time.Millisecond)
			}
		})
		for _, r := range []cart{{First: "near", Rest: []string{"near", far}}, {First: "near", Rest: []string{far, "near"}}, {First: "third", Rest: []string{far, "near"}}} {
			for range 10 {
				if _, err := checkout.Call(ctx, g, r); !errors.Is(err, errEnough) {
					t.Errorf("%+v: %v", r, err)
				}
			}
		}
		if wg.Wait(); torn.Load() == 0 {
			t.Error("no run has seen a torn state")
		}
	})
}

// A call need not use the partition of its own key, whatever it does in the others.
func TestACallThatUsesOnlyOtherPartitions(t *testing.T) {
	groupstest.RunBoth(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		c.Deploy(func() *processingunit.Unit {
			u := processingunit.New("carts")
			counters := processingunit.Space[counter](u, "counters")
			addOne.Handle(u, func(_ context.Context, tx *grid.Tx, r cart) (int, error) {
				in, name := counters.In(tx), r.Rest[0]
				switch r.Order {
				case "write":
					return 1, in.Write(counter{Name: name, N: 1})
				case "change":
					changed, err := in.Change(name, grid.Add("n", 1))
					return changed.N, err
				case "delete":
					return 3, errorOf(in.Delete(name))
				}
				found, err := in.Read(name)
				if err == nil && r.Order == "refuse" {
					err = errEnough
				}
				return found.N, err
			})
			return u
		})
		g := c.Dial()
		for i := range 12 {
			name := fmt.Sprint("other", i)
			for _, step := range []struct {
				do   string
				want int
				err  error
			}{{"write", 1, nil}, {"change", 2, nil}, {"read", 2, nil}, {"refuse", 0, errEnough}, {"delete", 3, nil}} {
				n, err := addOne.Call(t.Context(), g, cart{First: "buyer", Rest: []string{name}, Order: step.do})
				if n != step.want || !errors.Is(err, step.err) {
					t.Errorf("%s of %s: %d, %v", step.do, name, n, err)
				}
			}
			wantCounts(t, g, map[string]int{name: 0})
		}
	})
}

// An entry in another partition expires by that partition's clock, and a change keeps its lease.
func TestLeasesInOtherPartitions(t *testing.T) {
	groupstest.RunBoth(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		c.Deploy(carts)
		g, ctx := c.Dial(), t.Context()
		far, all := keyElsewhere(g, "near"), counters(t, g, "counters")
		must(all.Change(ctx, far, grid.OrCreate(), grid.Add("n", 10)))
		must(all.Renew(ctx, far, 2*time.Second))
		must(addOne.Call(ctx, g, cart{First: "near", Rest: []string{far}}))
		wantCounts(t, g, map[string]int{far: 11})
		time.Sleep(2 * time.Second)
		must(addOne.Call(ctx, g, cart{First: "near", Rest: []string{far}}))
		wantCounts(t, g, map[string]int{"near": 2, far: 1})
	})
}

// A retry after an unknown outcome gets the first response, whether the first attempt was a command of its group, a commit
// across groups or, after conflicts, one that it could share, and although the retry's own run would take the other route.
func TestARetryFindsEitherRoute(t *testing.T) {
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		var spread atomic.Bool
		var conflicts atomic.Int32 // the runs that are still to lose one
		other := c.Dial()
		c.Deploy(func() *processingunit.Unit {
			u := processingunit.New("carts")
			counters := processingunit.Space[counter](u, "counters")
			addOne.Handle(u, func(_ context.Context, tx *grid.Tx, r cart) (int, error) {
				for i := 0; spread.Load() && i < 20; i++ {
					r.Rest = append(r.Rest, fmt.Sprint("other", i))
				}
				n, err := r.run(tx, counters)
				if err == nil && conflicts.Add(-1) >= 0 {
					_, err = other.Change(t.Context(), "counters", []byte("other0"), grid.Add("n", 1))
				}
				return n, err
			})
			return u
		})
		ctx := t.Context()
		for sequence, first := range []struct {
			spreads   bool
			conflicts int32
			isRetry   bool // of an attempt that has not arrived yet
		}{{false, 0, false}, {true, 0, false}, {true, 3, false}, {true, 0, true}} {
			key := fmt.Sprint("cart", sequence)
			conflicts.Store(first.conflicts)
			leader := c.Member(c.Leader(key))
			p := space.PartitionOf([]byte(key), leader.Partitions())
			group := engine.Router(leader).State().Table[p]
			greetings := must(leader.Node().Hello(ctx, group))
			hello := greetings[slices.IndexFunc(greetings, func(g cluster.Greeting) bool { return g.Partition == p })]
			call := cluster.Invocation{
				Partition: p, Unit: "carts", Handler: "add", Key: []byte(key), Body: must(grid.Marshal(cart{First: key})),
				History: hello.History, Session: 7, Sequence: uint64(1 + sequence), Deadline: hello.Clock.Add(time.Minute),
			}
			for attempt := range 3 {
				spread.Store(first.spreads == (attempt == 0))
				call.Repeat = attempt > 0 || first.isRetry
				reply := must(space.DecodeReply(must(leader.Node().Invoke(ctx, group, call))))
				var n int
				if reply.Err() != nil || grid.Unmarshal(reply.Results[len(reply.Results)-1].Entries[0].Value, &n) != nil || n != 1 {
					t.Errorf("attempt %d for %s: %d, %v", attempt, key, n, reply.Err())
				}
			}
			call.Repeat = false // the first attempt arrives once more, late
			spread.Store(false)
			must(leader.Node().Invoke(ctx, group, call))
			wantCounts(t, leader, map[string]int{key: 1})
		}
	}, groupstest.PerMember)
}
