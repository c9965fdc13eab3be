package cluster

import (
	"encoding/json"
	"testing"
	"testing/synctest"
	"time"
)

// TestAReplicaCountsWhenItsStoreDoes: while the store of a new replica lacks archived entries, its
// member is not ready and the replica that it replaces stays.
func TestAReplicaCountsWhenItsStoreDoes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := startWithStores(t, NodeConfig{Partitions: 4, HoldBackWait: time.Minute})
		r := g.nodes["a"].Router()
		fillLimited(t, r)
		g.eventually("the cluster is whole", g.whole)

		g.stores["d"] = newMemoryStore()
		g.stores["d"].freeze()
		g.start("d")
		g.eventually("the new member is admitted", func() bool {
			_, ok := g.nodes["a"].Cluster.State().Member("d")
			return ok
		})
		if _, err := r.Control(t.Context(), &DrainMember{Member: "b", Drain: true}); err != nil {
			t.Fatal(err)
		}
		holds := func(m MemberID) (count int) {
			s := g.nodes["a"].Cluster.State()
			for i := range s.Groups {
				if rep, ok := s.Groups[i].Replica(m); ok && rep.Role == Voter {
					count++
				}
			}
			return count
		}
		groups := len(g.nodes["a"].Cluster.State().Groups)
		g.eventually("d votes in every group", func() bool { return holds("d") == groups })
		time.Sleep(20 * time.Second)
		if holds("b") != groups || g.saysReady("d") {
			t.Fatalf("d's store is empty: b is left in %d of %d groups, and d is ready: %v", holds("b"), groups, g.saysReady("d"))
		}
		if !g.saysReady("a") {
			t.Error("a is not ready, whose store has everything")
		}

		// A replica whose member is gone for good is removed without waiting.
		c, _ := g.nodes["a"].Cluster.State().Member("c")
		g.crash("c")
		if _, err := r.Control(t.Context(), &DeclareLost{Member: c.ID, Incarnation: c.Incarnation}); err != nil {
			t.Fatal(err)
		}
		g.eventually("c has left every group", func() bool { return holds("c") == 0 })
		if holds("b") != groups {
			t.Errorf("b is left in %d of %d groups", holds("b"), groups)
		}
		g.stores["d"].goOn()
		g.eventually("d has taken b's place", func() bool { return holds("b") == 0 && g.saysReady("d") })
	})
}

// saysReady reports whether a member considers itself ready.
func (g *rig) saysReady(name string) bool {
	g.t.Helper()
	b, err := g.nodes[name].Inspect(g.t.Context(), "status")
	var v statusView
	if err == nil {
		err = json.Unmarshal(b, &v)
	}
	if err != nil {
		g.t.Fatal(err)
	}
	return v.Ready
}

// goOn lets a frozen store follow its partitions again.
func (s *memoryStore) goOn() {
	s.mu.Lock()
	s.stop = false
	src := sortedNames(s.src)
	s.mu.Unlock()
	for _, p := range src {
		s.Notify(p)
	}
}
