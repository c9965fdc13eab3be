package processingunit_test

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"sync"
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

func withGroups(n int) gridtest.Option { return func(c *grid.Config) { c.Groups = n } }

func upTo(n int) (members []int) {
	for i := range n {
		members = append(members, i)
	}
	return members
}

func groupOf(g *grid.Grid, key string) cluster.GroupID {
	return engine.Router(g).State().Table[space.PartitionOf([]byte(key), g.Partitions())]
}

// keyInOtherGroup returns a key with a prefix, in another group than key.
func keyInOtherGroup(g *grid.Grid, key, prefix string) string {
	for i := 0; ; i++ {
		if other := fmt.Sprint(prefix, i); groupOf(g, other) != groupOf(g, key) {
			return other
		}
	}
}

// rawCall is a call as a client of 0.6.0 sends it: to the leader, and without the mark of a client that spreads its calls.
type rawCall struct {
	cluster.Invocation
	leader *grid.Grid
}

func newRawCall(t *testing.T, c *gridtest.Cluster, session space.SessionID, r cart) rawCall {
	t.Helper()
	leader := c.Member(c.Leader(r.First))
	p := space.PartitionOf([]byte(r.First), leader.Partitions())
	greetings := must(leader.Node().Hello(t.Context(), groupOf(leader, r.First)))
	hello := greetings[slices.IndexFunc(greetings, func(g cluster.Greeting) bool { return g.Partition == p })]
	return rawCall{leader: leader, Invocation: cluster.Invocation{
		Partition: p, Unit: "carts", Handler: "add", Key: []byte(r.First), Body: must(grid.Marshal(r)),
		History: hello.History, Session: session, Sequence: 1, Deadline: hello.Clock.Add(time.Minute),
	}}
}

func (r *rawCall) send(ctx context.Context) (n int, err error) {
	encoded, err := r.leader.Node().Invoke(ctx, groupOf(r.leader, string(r.Key)), r.Invocation)
	if err != nil {
		return 0, err
	}
	reply := must(space.DecodeReply(encoded))
	if err := reply.Err(); err != nil {
		return 0, err
	}
	err = grid.Unmarshal(reply.Results[len(reply.Results)-1].Entries[0].Value, &n)
	return n, err
}

// Every member runs methods, whether or not it holds data, and with any number of groups. A call that meets no contention
// runs about once, and leaves no deduplication record.
func TestMethodsRunOnEveryMember(t *testing.T) {
	const callers, each = 96, 4
	for _, size := range []struct{ members, groups int }{{5, 1}, {3, 3}, {7, 2}} {
		t.Run(fmt.Sprintf("%d members in %d groups", size.members, size.groups), func(t *testing.T) {
			gridtest.Run(t, size.members, func(t *testing.T, c *gridtest.Cluster) {
				var runs cartRuns
				runs.deploy(t, c, upTo(size.members)...)
				g, want := c.Dial(), map[string]int{}
				var wg sync.WaitGroup
				for i := range callers {
					r := cart{First: fmt.Sprint("cart", i), Rest: []string{fmt.Sprint("other", i), fmt.Sprint("third", i)}, Limit: each, Takes: time.Millisecond}
					want[r.First], want[r.Rest[0]], want[r.Rest[1]] = each, each, each
					wg.Go(func() {
						for n := 1; n <= each+1; n++ {
							if got, err := addOne.Call(t.Context(), g, r); n <= each && (got != n || err != nil) || n > each && !errors.Is(err, errEnough) {
								t.Errorf("call %d for %s: %d, %v", n, r.First, got, err)
							}
						}
					})
				}
				wg.Wait()
				wantCounts(t, g, want)
				const calls = callers * (each + 1)
				for i := range size.members {
					if n := runs[i].Load(); n < calls/int64(4*size.members) || runs.sum() > calls*3/2 {
						t.Errorf("member %d has made %d of %d runs, for %d calls", i, n, runs.sum(), calls)
					}
				}
				if _, err := g.Describe(t.Context(), access.AnswerSpace); !errors.Is(err, grid.ErrNoSpace) {
					t.Errorf("there is a space of deduplication records: %v", err)
				}
			}, withGroups(size.groups))
		})
	}
}

// A leader passes on the calls of a client that sends all of them there.
func TestALeaderSpreadsTheCallsOfAReleasedClient(t *testing.T) {
	const callers, rounds = 64, 3
	gridtest.Run(t, 4, func(t *testing.T, c *gridtest.Cluster) {
		var runs cartRuns
		runs.deploy(t, c, upTo(4)...)
		for round := range rounds {
			var wg sync.WaitGroup
			for i := range callers {
				call := newRawCall(t, c, space.SessionID(1+round*callers+i), cart{First: fmt.Sprint("cart", i), Takes: time.Millisecond})
				wg.Go(func() {
					if n, err := call.send(t.Context()); n != round+1 || err != nil {
						t.Errorf("call %d for %s: %d, %v", round+1, call.Key, n, err)
					}
				})
			}
			wg.Wait()
		}
		for i := range 4 {
			if n := runs[i].Load(); n < callers/8 {
				t.Errorf("member %d has made %d of %d runs", i, n, runs.sum())
			}
		}
	}, withGroups(1))
}

// Of the calls that begin in its own process, a leader passes on only those that run long.
func TestALeaderKeepsItsOwnShortCalls(t *testing.T) {
	const callers, each = 64, 3
	for _, takes := range []time.Duration{0, time.Millisecond} {
		gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
			var runs cartRuns
			runs.deploy(t, c, upTo(3)...)
			leader := c.Leader("cart0")
			c.Slow(leader, time.Millisecond) // so that the calls overlap
			var wg sync.WaitGroup
			for i := range callers {
				wg.Go(func() {
					for n := 1; n <= each; n++ {
						if got, err := addOne.Call(t.Context(), c.Member(leader), cart{First: fmt.Sprint("cart", i), Takes: takes}); got != n || err != nil {
							t.Errorf("call %d for cart %d: %d, %v", n, i, got, err)
						}
					}
				})
			}
			wg.Wait()
			if elsewhere := runs.sum() - runs[leader].Load(); (elsewhere > 0) != (takes > 0) {
				t.Errorf("runs of %v: %d of %d were passed on", takes, elsewhere, runs.sum())
			}
		}, withGroups(1))
	}
}

// Each call takes effect once and soon, whatever becomes of a member without data that runs it.
func TestCallsOutliveASpareMember(t *testing.T) {
	for name, fault := range map[string]func(c *gridtest.Cluster, leader, spare int){
		"is killed":           func(c *gridtest.Cluster, _, spare int) { c.Kill(spare) },
		"falls silent":        func(c *gridtest.Cluster, _, spare int) { c.Slow(spare, 5*time.Second) },
		"loses the leader":    func(c *gridtest.Cluster, leader, spare int) { c.Cut(leader, spare) },
		"outlives the leader": func(c *gridtest.Cluster, leader, _ int) { c.Kill(leader) },
	} {
		t.Run(name, func(t *testing.T) {
			gridtest.Run(t, 4, func(t *testing.T, c *gridtest.Cluster) {
				var runs cartRuns
				runs.deploy(t, c, upTo(4)...)
				g, leader := c.Dial(), c.Leader("cart")
				spare := slices.IndexFunc(upTo(4), func(i int) bool {
					_, holds := engine.Router(g).State().Groups[0].Replica(cluster.MemberID(c.Name(i)))
					return !holds
				})
				var wg sync.WaitGroup
				defer wg.Wait()
				wg.Go(func() { time.Sleep(25 * time.Millisecond); fault(c, leader, spare) })
				if slowest := fillCarts(t, g, 10*time.Millisecond); slowest > 2*time.Second || runs[spare].Load() == 0 {
					t.Errorf("a call has taken %v, and the spare member has made %d runs", slowest, runs[spare].Load())
				}
			}, withGroups(1))
		})
	}
}

// Calls across groups take effect once and as a whole, whichever member is killed in the middle of their phases.
func TestCallsAcrossGroupsOutliveTheirCoordinator(t *testing.T) {
	for victim := range 3 {
		gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
			var runs cartRuns
			runs.deploy(t, c, 0, 1, 2)
			g := c.Dial()
			var wg sync.WaitGroup
			defer wg.Wait()
			wg.Go(func() {
				for runs.sum() < int64(40+30*victim) {
					time.Sleep(time.Millisecond)
				}
				c.Kill(victim)
			})
			fillCarts(t, g, time.Millisecond)
		}, groupstest.PerMember)
	}
}

// A run that gets the recorded reply of another run commits none of its prepared parts.
func TestARecordedReplyCommitsNothing(t *testing.T) {
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		c.Deploy(carts)
		g := c.Dial()
		first, second := keyInOtherGroup(g, "cart", "first"), keyInOtherGroup(g, "cart", "second")
		call := newRawCall(t, c, 7, cart{First: "cart", Order: first})
		must(call.send(t.Context()))
		call.Body = must(grid.Marshal(cart{First: "cart", Order: second}))
		if _, err := call.send(t.Context()); !errors.Is(err, grid.ErrIndeterminate) {
			t.Errorf("a second run with the same identity: %v", err)
		}
		call.Repeat = true
		if n, err := call.send(t.Context()); n != 1 || err != nil {
			t.Errorf("the retry: %d, %v", n, err)
		}
		wantCounts(t, g, map[string]int{"cart": 1, first: 1, second: 0})
	}, groupstest.PerMember)
}

// A drawn UUID is an ordinary one, and falls into the group of the request's key, or of a transaction's first entry.
func TestADrawnUUIDStaysInItsGroup(t *testing.T) {
	version4 := regexp.MustCompile(`^[0-9a-f]{8}-[0-9a-f]{4}-4[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$`)
	draw := processingunit.Method[cart, string]{Unit: "carts", Name: "draw"}
	groupstest.RunBoth(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		c.Deploy(func() *processingunit.Unit {
			u := processingunit.New("carts")
			processingunit.Space[counter](u, "counters")
			draw.Handle(u, func(_ context.Context, tx *grid.Tx, _ cart) (string, error) { return tx.NewUUID(), nil })
			return u
		})
		g, partitions := c.Dial(), map[space.PartitionID]bool{}
		all := counters(t, g, "counters")
		for i := range 20 {
			key := fmt.Sprint("cart", i%2)
			ids := []string{must(draw.Call(t.Context(), g, cart{First: key})), ""}
			must(0, g.Transact(t.Context(), func(tx *grid.Tx) error {
				err := all.In(tx).Write(counter{Name: key})
				ids[1] = tx.NewUUID()
				return err
			}))
			for _, id := range ids {
				if partitions[space.PartitionOf([]byte(id), g.Partitions())] = true; !version4.MatchString(id) || groupOf(g, id) != groupOf(g, key) {
					t.Errorf("%s is in group %d, and %s in group %d", id, groupOf(g, id), key, groupOf(g, key))
				}
			}
		}
		if len(partitions) <= 2 {
			t.Errorf("the ids are in %d partitions", len(partitions))
		}
	})
}
