package cluster

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
)

// behind is a cluster of three that has lost its logs: only b's store has what was
// acknowledged last.
func behind(t *testing.T) (*rig, space.ID) {
	g := startWithStores(t, NodeConfig{})
	g.eventually("the cluster is whole", g.whole)
	r := g.nodes["a"].Router()
	id := defaultSpace(t, r)
	write(t, r, id, "k", "old")
	time.Sleep(time.Second)
	g.stores["a"].freeze()
	g.stores["c"].freeze()
	write(t, r, id, "k", "new")
	time.Sleep(time.Second)
	for _, m := range []string{"a", "b", "c"} {
		g.stores[m].freeze()
		g.crash(m)
		g.stores[m].thaw()
	}
	time.Sleep(time.Second)
	return g, id
}

// A cold start waits for all members that the stores know, however few are
// expected.
func TestAColdStartWaitsForAllStores(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, id := behind(t)
		g.cfg.Expect = 1
		g.start("a", "c")
		time.Sleep(20 * time.Second)
		for _, n := range g.nodes {
			if n.Cluster.State().Formed() {
				t.Fatal("the cluster was formed without the member that has the newest store")
			}
		}
		g.start("b")
		g.ready()
		if v, _ := read(t, g.nodes["b"].Router(), id, "k"); v != "new" {
			t.Errorf("k is %q, what was acknowledged last is gone", v)
		}
	})
}

// A cold start whose source disappears for good restarts from the other stores, when the source is
// declared lost or immediately if loss is accepted. It never finishes before that.
func TestAColdStartOutlivesItsSource(t *testing.T) {
	for name, accept := range map[string]bool{"declared lost": false, "loss accepted": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g, id := behind(t)
				g.cfg.AcceptLoss = accept
				g.stores["b"].hideRows()
				g.start("a", "b", "c")
				n := g.nodes["a"]
				p := space.PartitionOf([]byte("k"), g.cfg.Partitions)
				source := func() MemberID {
					s := n.Cluster.State()
					if !s.Formed() || s.Groups[s.Table[p]-1].Stage != Bootstrapping {
						return ""
					}
					for _, src := range s.Groups[s.Table[p]-1].Bootstrap.Sources {
						if src.Partition == p {
							return src.Member
						}
					}
					return ""
				}
				g.eventually("b's store is to be read", func() bool { return source() == "b" })
				g.crash("b")
				if !accept {
					time.Sleep(time.Minute)
					if source() != "b" {
						t.Fatal("the start went on without b, which is not lost")
					}
					m, _ := n.Cluster.State().Member("b")
					if _, err := n.Router().Control(t.Context(), &DeclareLost{Member: "b", Incarnation: m.Incarnation}); err != nil {
						t.Fatal(err)
					}
				}
				g.ready()
				if v, _ := read(t, n.Router(), id, "k"); v != "old" {
					t.Errorf("k is %q", v)
				}
			})
		})
	}
}

// With AcceptLoss, a cold start needs more than half of the members.
func TestLossIsAcceptedByAMajority(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, id := behind(t)
		g.cfg.Expect, g.cfg.AcceptLoss = 1, true
		g.start("a")
		time.Sleep(20 * time.Second)
		if g.nodes["a"].Cluster.State().Formed() {
			t.Fatal("one of three has formed the cluster")
		}
		g.start("c")
		g.ready()
		if v, _ := read(t, g.nodes["a"].Router(), id, "k"); v != "old" {
			t.Errorf("k is %q", v)
		}
	})
}
