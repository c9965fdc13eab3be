package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/membership"
	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/replica"
	"github.com/spacegrid/spacegrid/grid/space"
)

// Time without a leader counts against a lease. Below the level that introduces this it does not,
// and an idle partition loses at most a few seconds of the remaining time.
func TestLeasesOverAnOutage(t *testing.T) {
	leaseOverAnOutage(t, NodeConfig{Dir: "data"}, time.Hour+time.Minute)
	leaseOverAnOutage(t, NodeConfig{Dir: "data", first: true}, time.Minute)
}

// leaseOverAnOutage sees a lease end after a minute with members and an hour without.
func leaseOverAnOutage(t *testing.T, cfg NodeConfig, lease time.Duration) {
	synctest.Test(t, func(t *testing.T) {
		g := newRig(t, 3, cfg)
		g.start("a", "b", "c")
		g.ready()
		g.eventually("the cluster is whole", g.whole)
		r := g.nodes["a"].Router()
		id := defaultSpace(t, r)
		one(t, r, "k", space.Op{Code: space.OpWrite, Space: id, Key: []byte("k"), Value: []byte("v"), Lease: lease})
		time.Sleep(40 * time.Second)
		for _, m := range []string{"a", "b", "c"} {
			g.crash(m)
		}
		time.Sleep(time.Hour)
		g.start("a", "b", "c")
		g.ready()
		r = g.nodes["a"].Router()
		time.Sleep(10 * time.Second)
		if _, ok := read(t, r, id, "k"); !ok {
			t.Errorf("a lease of %v has ended early", lease)
		}
		time.Sleep(20 * time.Second)
		if _, ok := read(t, r, id, "k"); ok {
			t.Errorf("a lease of %v has not ended", lease)
		}
	})
}

// Members come and go while the grid serves: a new one takes its share, and one
// that is drained hands over what it has and can then be removed.
func TestMembersJoinAndLeave(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newRig(t, 3, NodeConfig{})
		g.start("a", "b", "c")
		g.ready()
		g.eventually("the cluster is whole", g.whole)
		r := g.nodes["a"].Router()
		id := defaultSpace(t, r)
		c := g.countFrom(&increments{id: id}, "b")
		defer c.close()
		g.start("d")
		g.eventually("the new member is admitted", func() bool {
			_, ok := g.nodes["a"].Cluster.State().Member("d")
			return ok
		})
		if _, err := r.Control(t.Context(), &DrainMember{Member: "b", Drain: true}); err != nil {
			t.Fatal(err)
		}
		g.eventually("the drained member holds nothing", func() bool {
			s := g.nodes["a"].Cluster.State()
			for i := range s.Groups {
				if _, holds := s.Groups[i].Replica("b"); holds {
					return false
				}
			}
			m, _ := s.Member("b")
			return !m.Voter
		})
		if _, err := r.Control(t.Context(), &RemoveMember{Member: "b"}); err != nil {
			t.Fatal(err)
		}
		if err := g.nodes["b"].Close(); err != nil {
			t.Error(err)
		}
		delete(g.nodes, "b")
		g.eventually("the cluster is whole", g.whole)
		c.close()
		c.check(g.nodes["d"].Router())
		if c.unknown.Load() > 0 || c.refused.Load() > 0 {
			t.Errorf("%d increments unknown, %d refused", c.unknown.Load(), c.refused.Load())
		}
		g.agree()
	})
}

// A member that closes transfers its leaderships first, so no request waits for an election.
func TestCloseHandsOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newRig(t, 3, NodeConfig{})
		g.start("a", "b", "c")
		g.ready()
		g.eventually("the cluster is whole", g.whole)
		r := g.nodes["a"].Router()
		id := defaultSpace(t, r)
		for i := range 20 {
			write(t, r, id, fmt.Sprint("k", i), "v")
		}
		done := make(chan error, 1)
		b := g.nodes["b"]
		delete(g.nodes, "b")
		go func() { done <- b.Close() }()
		worst := time.Duration(0)
		for range 100 {
			for i := range 4 {
				start := time.Now()
				write(t, r, id, fmt.Sprint("k", i), "v")
				worst = max(worst, time.Since(start))
			}
			time.Sleep(20 * time.Millisecond)
		}
		if err := <-done; err != nil {
			t.Error(err)
		}
		if worst > 400*time.Millisecond {
			t.Errorf("a write took %v", worst)
		}
	})
}

// A member whose disk was rolled back stops itself, because others may rely on what it has lost.
func TestARolledBackDiskIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newRig(t, 3, NodeConfig{Dir: "data"})
		g.start("a", "b", "c")
		g.ready()
		g.eventually("the cluster is whole", g.whole)
		g.crash("c")
		old := g.disks["c"].CrashClone(vfs.CrashCloneCfg{})
		for range 2 {
			g.start("c")
			g.ready()
			g.eventually("the cluster is whole", g.whole)
			g.eventually("the start is counted", func() bool {
				m, _ := g.nodes["a"].Cluster.State().Member("c")
				return m.Boot == g.nodes["c"].Boot
			})
			g.crash("c")
		}
		g.disks["c"] = old
		g.start("c")
		g.eventually("the member has stopped", func() bool { return g.nodes["c"].Ctx.Err() != nil })
		if err := g.nodes["c"].outlived(); !errors.Is(err, ErrOutlived) {
			t.Error(err)
		}
		// With an empty disk it can rejoin.
		g.crash("c")
		delete(g.disks, "c")
		g.start("c")
		g.ready()
		g.eventually("the cluster is whole", g.whole)
		g.agree()
	})
}

// Members form a cluster over real sockets as they do in memory.
func TestMembersMeetOverTCP(t *testing.T) {
	start := func(cfg NodeConfig) *localNode {
		cfg.Listen, cfg.GossipAddr, cfg.Partitions = "127.0.0.1:0", "127.0.0.1:0", 8
		n, err := openNode(t.Context(), cfg)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			if err := n.Close(); err != nil {
				t.Error(err)
			}
		})
		return n
	}
	a := start(NodeConfig{Name: "a", Dir: t.TempDir()})
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := a.Ready(ctx); err != nil {
		t.Fatal(err)
	}
	b := start(NodeConfig{Name: "b", Seeds: []string{a.GossipAddr()}, Dir: t.TempDir()})
	if err := b.Ready(ctx); err != nil {
		t.Fatal(err)
	}
	id := defaultSpace(t, a.Router())
	write(t, b.Router(), id, "k", "v")
	if v, _ := read(t, a.Router(), id, "k"); v != "v" {
		t.Errorf("read %q", v)
	}
	if reply, err := b.Router().Control(ctx, &CreateSpace{Definition: space.Definition{Name: "s", Shape: space.ShapeBytes}}); err != nil {
		t.Error(err)
	} else {
		write(t, a.Router(), reply.Space, "k", "v")
	}
}

// A member that is declared lost is replaced; should it come back, it stops.
func TestALostMemberIsReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newRig(t, 3, NodeConfig{Dir: "data"})
		g.start("a", "b", "c")
		g.ready()
		g.eventually("the cluster is whole", g.whole)
		r := g.nodes["a"].Router()
		id := defaultSpace(t, r)
		write(t, r, id, "k", "v")
		lost := g.nodes["c"].Incarnation
		g.crash("c")
		g.start("d")
		if _, err := r.Control(t.Context(), &DeclareLost{Member: "c", Incarnation: lost}); err != nil {
			t.Fatal(err)
		}
		g.eventually("the lost member is replaced", func() bool {
			s := g.nodes["a"].Cluster.State()
			for i := range s.Groups {
				_, old := s.Groups[i].Replica("c")
				fresh, ok := s.Groups[i].Replica("d")
				if old || !ok || fresh.Role != Voter {
					return false
				}
			}
			c, _ := s.Member("c")
			d, ok := s.Member("d")
			return ok && d.Voter && !c.Voter
		})
		g.agree()
		if v, _ := read(t, g.nodes["d"].Router(), id, "k"); v != "v" {
			t.Errorf("k is %q", v)
		}
	})
}

// The member that bootstraps a group may crash at any moment, and the group is still bootstrapped
// once, by it or by another member. (A member that crashes before any bootstrap has started is
// waited for, because only it knows what its store holds.)
func TestAGroupBeginsThoughItsFirstMemberDies(t *testing.T) {
	for _, after := range []time.Duration{0, 100 * time.Millisecond, 150 * time.Millisecond, 300 * time.Millisecond} {
		t.Run(after.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g := newRig(t, 3, NodeConfig{Dir: "data"})
				g.start("a", "b", "c")
				g.eventually("the cluster is formed", func() bool { return g.nodes["a"].Cluster.State().Formed() })
				g.eventually("others vote and the groups are told to begin", func() bool {
					s := g.nodes["a"].Cluster.State()
					unborn := func(g Group) bool { return g.Stage == Unborn }
					return len(s.Voters()) == 3 && !slices.ContainsFunc(s.Groups, unborn)
				})
				time.Sleep(after)
				g.crash("c")
				g.beginsWithout("c")
			})
		})
	}
}

// Voters are added one at a time. If the second one crashes just before its promotion, the new group has no quorum,
// and is bootstrapped again.
func TestAGroupBeginsThoughItsSecondVoterDies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newRig(t, 3, NodeConfig{Dir: "data", Groups: 1})
		g.start("a", "b", "c")
		g.ready()
		g.eventually("the cluster is whole", g.whole)
		var second replica.ServerID
		for deadline := time.Now().Add(patience); second.Member == ""; {
			time.Sleep(time.Millisecond)
			if time.Now().After(deadline) {
				t.Fatal("the group never had one voter and a learner that had caught up")
			}
			if group, _ := g.nodes["a"].Cluster.State().Group(1); group.Stage == Serving {
				g.bootstrapAgain(1) // the control group has all its voters now, so it survives the crash
			}
			synctest.Wait()
			second = g.nextSecondVoter(1)
		}
		third := map[string]string{"b": "c", "c": "b"}[second.Member]
		g.net.Cut("a", third) // or it would be promoted in time to restore the quorum
		g.crash(second.Member)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		h := g.nodes["a"].replicaOf(1)
		if err := h.Raft.AddVoter(ctx, second); !h.Members()[second] {
			t.Fatalf("the crashed replica was not promoted: %v", err)
		}
		time.Sleep(2 * time.Second)
		g.net.Heal("a", third)
		g.beginsWithout(second.Member)
	})
}

// bootstrapAgain makes member a start a group anew, without data.
func (g *rig) bootstrapAgain(id GroupID) {
	g.t.Helper()
	a := g.nodes["a"]
	s := a.Cluster.State()
	group, _ := s.Group(id)
	begin := &control.BeginBootstrap{Group: id, Version: group.Version, Member: a.ID, Incarnation: a.Incarnation}
	for _, r := range group.Replicas {
		begin.Stateless = append(begin.Stateless, r.Member)
	}
	for _, p := range s.PartitionsOf(id) {
		begin.Sources = append(begin.Sources, Source{Partition: p, Kind: FromNothing})
	}
	if err := a.DecideOrFail(g.t.Context(), begin); err != nil {
		g.t.Fatal(err)
	}
}

// nextSecondVoter returns a learner that the only voter of a group is about to promote, if there is one.
func (g *rig) nextSecondVoter(id GroupID) (next replica.ServerID) {
	a := g.nodes["a"]
	h := a.replicaOf(id)
	group, _ := a.Cluster.State().Group(id)
	if h == nil || group.Stage != Bootstrapping {
		return next
	}
	members := h.Members()
	for _, r := range group.Replicas {
		switch server := serverID(group, r); {
		case r.Member == a.ID:
		case members[server]:
			return replica.ServerID{}
		case next.Member == "" && h.Raft.CaughtUp(server):
			next = server
		}
	}
	return next
}

// beginsWithout checks that a new cluster serves without a member that has crashed, and that the member has all
// writes when it is back.
func (g *rig) beginsWithout(crashed string) {
	t := g.t
	t.Helper()
	time.Sleep(3 * membership.BootstrapTime)
	g.ready()
	r := g.nodes[sortedNames(g.nodes)[0]].Router()
	id := defaultSpace(t, r)
	for i := range 20 {
		write(t, r, id, fmt.Sprint("k", i), "v")
	}
	g.start(crashed)
	g.ready()
	g.eventually("the cluster is whole", g.whole)
	for i := range 20 {
		if v, _ := read(t, g.nodes[crashed].Router(), id, fmt.Sprint("k", i)); v != "v" {
			t.Errorf("k%d is lost", i)
		}
	}
	g.agree()
}
