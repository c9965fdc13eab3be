package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/status/scale"
)

// inRig runs a test with a whole cluster, and with a's router.
func inRig(t *testing.T, members int, cfg NodeConfig, test func(*testing.T, *rig, *Router)) {
	synctest.Test(t, func(t *testing.T) {
		g := newRig(t, members, cfg)
		for i := range members {
			g.start(name(i))
		}
		g.ready()
		g.settled()
		test(t, g, g.nodes["a"].Router())
	})
}

func (g *rig) scale() *scale.Status {
	g.t.Helper()
	s, err := surveyCollector{g.nodes["a"]}.status(g.t.Context())
	if err != nil {
		g.t.Fatal(err)
	}
	return s
}

func (g *rig) until(what string, cond func(*scale.Status) bool) {
	g.t.Helper()
	for began := time.Now(); !cond(g.scale()); time.Sleep(300 * time.Millisecond) {
		if time.Since(began) > 2*patience {
			g.t.Fatalf("still not: %s: %+v", what, g.scale())
		}
	}
}

func (g *rig) settled() {
	g.t.Helper()
	g.until("settled", func(s *scale.Status) bool { return s.Settled && len(s.Members) >= len(g.nodes) })
}

func (g *rig) noted(text string) {
	g.t.Helper()
	g.until(text, func(s *scale.Status) bool { return strings.Contains(strings.Join(s.Notes, "\n"), text) })
}

func (g *rig) order(c Command) {
	g.t.Helper()
	if d, ok := c.(*DismissMember); ok {
		m, _ := g.nodes["a"].Cluster.State().Member(d.Member)
		d.Incarnation = m.Incarnation
	}
	if _, err := g.nodes["a"].Router().Control(g.t.Context(), c); err != nil {
		g.t.Fatal(err)
	}
}

// ended waits until a member is dismissed for a reason.
func (g *rig) ended(name string, want error) {
	g.t.Helper()
	select {
	case why := <-g.nodes[name].Dismissed():
		if err := g.nodes[name].Close(); err != nil || !errors.Is(why, want) {
			g.t.Fatalf("%s ends with %v, %v", name, why, err)
		}
		delete(g.nodes, name)
	case <-time.After(patience):
		g.t.Fatalf("%s runs on: %+v", name, g.scale())
	}
}

// stuck is a topology that never learns anything.
type stuck struct{ state *State }

func (s stuck) State() *State               { return s.state }
func (stuck) Refresh(context.Context) error { return nil }
func (stuck) Agree(context.Context) error   { return nil }

// Each call on a hot entry takes effect once while groups are added and retired, even through a
// client that keeps its first table. A client that refreshes picks up the new table by itself.
func TestGroupsFollowMembers(t *testing.T) {
	inRig(t, 3, NodeConfig{Handlers: &turnstile{}}, func(t *testing.T, g *rig, r *Router) {
		empty, _ := r.Control(t.Context(), &CreateSpace{Definition: space.Definition{Name: "empty", Shape: space.ShapeAny}})
		old := NewRouter(RouterConfig{Topology: stuck{r.State()}, Dial: g.net.Dialer("old")})
		defer old.Close()
		asking := NewRemoteTopology(g.net.Dialer("new"), []string{"a:1"})
		defer asking.Close()
		remote := NewRouter(RouterConfig{Topology: asking, Dial: g.net.Dialer("new")})
		defer remote.Close()
		remote.Ready(t.Context())
		key := "k"
		for at(r, key) != 11 {
			key += "k"
		}
		ctx, stop := context.WithCancel(t.Context())
		var got numbers
		var callers sync.WaitGroup
		defer callers.Wait()
		defer stop()
		for _, by := range []*Router{r, old, old, remote} {
			callers.Go(func() {
				for ; ctx.Err() == nil; time.Sleep(50 * time.Millisecond) {
					n, err := pass(t.Context(), by, key)
					if got.add(n); err != nil {
						t.Error(err)
						return
					}
				}
			})
		}
		g.order(&SetScale{Groups: -1, GrowAfter: time.Second, ShrinkAfter: time.Second})
		g.start("d")
		g.settled()
		for _, group := range g.scale().Groups {
			if group.Partitions != 3 || len(g.scale().Members[group.Group-1].Leads) != 1 {
				t.Fatalf("four members do not share evenly: %+v", g.scale())
			}
		}
		g.order(&MovePartition{Partition: 11, To: 4})
		g.eventually("the client has the table", func() bool { return remote.State().Table[11] == 4 })

		g.start("e") // one joins while another leaves
		g.order(&DismissMember{Member: "d", Leave: true})
		g.ended("d", ErrRemoved)
		g.order(&SetScale{Groups: 2})
		g.settled()
		g.order(&SetScale{Groups: 3}) // its number is used again
		g.settled()
		stop()
		callers.Wait()
		got.once(t)
		// Its waits in all partitions are served by other groups than its table says.
		take, began := space.Op{Code: space.OpTakeMatch, Space: empty.Space, Limit: 1, Wait: time.Second}, time.Now()
		if reply, err := old.WaitAny(t.Context(), take); err != nil || !errors.Is(reply.Err(), space.ErrNotFound) || time.Since(began) > 1500*time.Millisecond {
			t.Errorf("after %v: %+v, %v", time.Since(began), reply, err)
		}
		take.Wait = 5 * time.Second
		for i := range 6 {
			callers.Go(func() {
				if reply, err := old.WaitAny(t.Context(), take); err != nil || reply.Code != space.OK {
					t.Errorf("%+v, %v", reply, err)
				}
			})
			time.Sleep(200 * time.Millisecond)
			write(t, old, empty.Space, fmt.Sprint(i), "v")
			callers.Wait()
		}
		if n := len(r.State().Groups); n != 3 {
			t.Errorf("%d groups", n)
		}
	})
}

// A member that is away keeps its place until another can take it. Then it is declared lost,
// and its old disk joins as a new member.
func TestALossMendsItself(t *testing.T) {
	inRig(t, 3, NodeConfig{Dir: "data", Groups: 2}, func(t *testing.T, g *rig, r *Router) {
		write(t, r, defaultSpace(t, r), "k", "v")
		g.order(&SetScale{LostAfter: time.Second})
		g.crash("c")
		g.noted("c is away and is not declared lost: the others cannot hold 3 copies")
		g.start("d")
		g.until("d has taken c's place", func(s *scale.Status) bool { return s.DoneWith("c") })
		g.start("c")
		g.ended("c", ErrOutlived)
		g.crash("b")
		if v, _ := read(t, r, defaultSpace(t, r), "k"); v != "v" {
			t.Errorf("after the second loss k is %q", v)
		}
		g.start("c")
		g.until("c has taken b's place", func(s *scale.Status) bool { return s.DoneWith("b") })
		g.crash("c")
		g.crash("d")
		g.noted("the control group has no leader")
	})
}

// A copy arrives at the configured rate and reports its progress. If its member dies or it stalls,
// it is reassigned to another member.
func TestACopyIsPacedAndPlannedAnew(t *testing.T) {
	inRig(t, 1, NodeConfig{Groups: 1, Copies: 2, SnapshotLogBytes: 1 << 10}, func(t *testing.T, g *rig, r *Router) {
		g.order(&SetScale{CopyRate: 1 << 20})
		for i := range 8 {
			write(t, r, defaultSpace(t, r), fmt.Sprint(i), strings.Repeat("x", 256<<10))
		}
		if err := g.nodes["a"].replicaOf(1).Raft.Snapshot(t.Context()); err != nil {
			t.Fatal(err)
		}
		copying := func() string {
			g.until("a copy is under way", func(s *scale.Status) bool { return len(s.Copies) == 1 && s.Copies[0].Done > 1<<20 })
			c := g.scale().Copies[0]
			if c.Rate < 1<<19 || c.Rate > 3<<19 || c.Left < 1 {
				t.Errorf("%+v", c)
			}
			return c.Member
		}
		g.start("b", "c", "d")
		g.crash(copying())
		slow := copying()
		g.nodes[slow].copyThrottle.admit(t.Context(), 1<<30, true)
		g.noted("got no nearer")
		g.until("the third has it", func(s *scale.Status) bool { return len(s.Groups[0].Voters) == 2 })
	})
}

type fullStore struct {
	*memoryStore
	full atomic.Bool
}

func (s *fullStore) Room(int64) error {
	if s.full.Load() {
		return errors.New("the disk is full")
	}
	return nil
}

// A partition does not go where there is no room, and its source keeps it until the target's
// stores have it.
func TestAMoveMindsTheStores(t *testing.T) {
	store := &fullStore{memoryStore: newMemoryStore()}
	inRig(t, 1, NodeConfig{Groups: 2, Store: store}, func(t *testing.T, g *rig, r *Router) {
		p := at(r, "k")
		move := &MovePartition{Partition: p, To: 3 - r.State().Table[p]}
		store.full.Store(true)
		g.order(move)
		g.noted("given up: member a: the disk is full")
		store.full.Store(false)
		store.freeze()
		write(t, r, defaultSpace(t, r), "k", "v")
		g.order(move)
		g.until("the move waits", func(s *scale.Status) bool {
			return len(s.Copies) == 1 && strings.Contains(s.Copies[0].Waits, "store of member a")
		})
		store.goOn()
		g.settled()
		seq := write(t, r, defaultSpace(t, r), "k", "w").Seq
		g.eventually("the new group feeds the store", func() bool { return store.Watermarks()[p] == seq })
	})
}

// A single member's fast-path writes during a copy move with the partition, and a cancelled move
// leaves nothing behind.
func TestDirectWritesMove(t *testing.T) {
	inRig(t, 1, NodeConfig{Groups: 2}, func(t *testing.T, g *rig, r *Router) {
		n, id, p := g.nodes["a"], defaultSpace(t, r), at(r, "k")
		move := &MovePartition{Partition: p, To: 3 - r.State().Table[p]}
		write(t, r, id, "{k}ballast", strings.Repeat("x", 256<<10))
		g.order(&SetScale{CopyRate: 1 << 20})
		g.order(move)
		g.eventually("the copy has begun", func() bool { return n.replicaOf(move.To).FSM.Staged() != 0 })
		g.order(&CancelMove{Partition: p})
		time.Sleep(time.Second)
		if n.replicaOf(move.To).FSM.Staged() != 0 || r.State().Table[p] == move.To {
			t.Fatal("the move goes on")
		}
		g.order(move)
		direct := false
		for i := range 20 {
			time.Sleep(50 * time.Millisecond)
			op := space.Op{Code: space.OpWrite, Space: id, Key: fmt.Append(nil, "{k}", i), Value: []byte("v")}
			var d directAccess
			direct = n.Direct(&d) && d.Do(p, []space.Op{op}, make([]space.Result, 1))
			if d.Close(); !direct {
				one(t, r, "k", op)
			}
		}
		if moved := n.replicaOf(move.To).FSM.Partition(p); !direct || moved == nil || moved.Count(id) != 21 {
			t.Errorf("in place again: %v; %+v", direct, g.scale())
		}
	})
}

// Two clusters that are told of each other stay apart.
func TestClustersDoNotMix(t *testing.T) {
	inRig(t, 1, NodeConfig{}, func(t *testing.T, g *rig, _ *Router) {
		seeds := g.seeds
		g.seeds = nil
		g.start("b")
		g.ready()
		time.Sleep(time.Second)
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		g.nodes["b"].Gossip.Join(ctx, seeds)
		<-ctx.Done()
		for name, n := range g.nodes {
			if peers := n.Gossip.Members(); len(peers) != 1 {
				t.Errorf("%s gossips with %+v", name, peers)
			}
		}
	})
}

// A member that replays its control log passes a table that told it to bootstrap a group that has
// since moved away. It bootstraps nothing, and keeps the replicas that this table does not list.
func TestAnOldTableChangesNothing(t *testing.T) {
	inRig(t, 1, NodeConfig{Dir: "data", Groups: 3}, func(t *testing.T, g *rig, r *Router) {
		old := *r.State()
		g.order(&SetScale{Groups: 2})
		g.settled()
		g.crash("a")
		g.start("a")
		g.ready()
		g.settled()
		n, groups := g.nodes["a"], old.Groups
		for _, age := range []func(){
			func() { old.Groups[2].Stage = Bootstrapping },
			func() { old.Groups[0].Replicas, old.Groups[1].Replicas = nil, nil },
		} {
			old.Groups = slices.Clone(groups)
			age()
			synctest.Wait()
			n.CaughtUp.Store(false)
			err := (&replicaReconciler{n: n}).reconcileAll(&old)
			if h := n.replicaOf(3); h != nil && len(h.FSM.All()) > 0 || n.replicaOf(1) == nil || n.replicaOf(2) == nil {
				t.Errorf("a group was begun anew, or a replica thrown away: %v", err)
			}
		}
	})
}
