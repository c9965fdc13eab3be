package cluster

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
)

// bereaved is a cluster of three with one copy of everything, whose members have lost
// all their logs, and one of them its store too: the only one that had the key "k". It
// returns that member and its store.
func bereaved(t *testing.T) (g *rig, id space.ID, member string, lost *memoryStore) {
	t.Helper()
	g = startWithStores(t, NodeConfig{Copies: 1})
	g.eventually("the cluster is whole", g.whole)
	r := g.nodes["a"].Router()
	id = defaultSpace(t, r)
	write(t, r, id, "k", "v")
	time.Sleep(time.Second)
	for _, m := range []string{"a", "b", "c"} {
		g.stores[m].freeze()
		g.crash(m)
		g.stores[m].thaw()
		if g.stores[m].rows[at(r, "k")] != nil {
			member, lost = m, g.stores[m]
		}
	}
	g.stores[member] = newMemoryStore()
	time.Sleep(time.Second)
	return g, id, member, lost
}

// missing returns the partitions that the members' status reports as missing.
func (g *rig) missing() string {
	all := ""
	for name := range g.nodes {
		var v statusView
		g.inspect(name, "status", &v)
		all += v.Missing
	}
	return all
}

// A cold start does not restart an existing partition empty just because no store has it. The
// partition waits until its store is back, and the others serve.
func TestAColdStartMissesAPartition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, id, member, lost := bereaved(t)
		g.start("a", "b", "c")
		time.Sleep(time.Minute)
		r := g.nodes["a"].Router()
		if v, err := tryRead(r, id, "k"); err == nil {
			t.Fatalf("read %q though no store has the partition", v)
		}
		serving := 0
		for _, group := range r.State().Groups {
			if group.Stage == Serving {
				serving++
			}
		}
		if serving != len(r.State().Groups)-1 {
			t.Errorf("%d of %d groups serve, want all but one", serving, len(r.State().Groups))
		}
		if got := g.missing(); got == "" {
			t.Error("no member's status says that something is missing")
		}
		g.crash(member)
		g.stores[member] = lost
		lost.thaw()
		g.start(member)
		g.ready()
		if v, err := tryRead(g.nodes[member].Router(), id, "k"); v != "v" {
			t.Errorf("with its store back, k is %q, %v", v, err)
		}
		if got := g.missing(); got != "" {
			t.Errorf("the status still says: %s", got)
		}
	})
}

// With AcceptLoss, the partition starts at once.
func TestAMissingPartitionIsGivenUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, id, _, _ := bereaved(t)
		g.cfg.AcceptLoss = true
		g.start("a", "b", "c")
		g.ready()
		r := g.nodes["a"].Router()
		if v, _ := tryRead(r, id, "k"); v != "" {
			t.Errorf("k is %q", v)
		}
		write(t, r, id, "k", "again")
	})
}

// lateStore attaches its member's partitions after a delay.
type lateStore struct{ *memoryStore }

func (s lateStore) Attach(p space.PartitionID, src StoreSource) error {
	s.wg.Go(func() {
		time.Sleep(time.Second)
		_ = s.memoryStore.Attach(p, src) // never fails
	})
	return nil
}

// New partitions serve only once a store knows them. So a grid that stops right after its first
// start has lost nothing, and restarts without an operator's help.
func TestNewPartitionsServeOnceTheyAreStored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := lateStore{newMemoryStore()}
		t.Cleanup(store.wg.Wait)
		n := alone(t, NodeConfig{Store: store, Partitions: 4})
		grid, err := store.Stored(t.Context())
		if err != nil || len(grid.Partitions) != 4 {
			t.Errorf("the grid serves, and the store has %d of 4 partitions, %v", len(grid.Partitions), err)
		}
		n.stop(nil)
		again := alone(t, NodeConfig{Store: store, Partitions: 4})
		if again.Cluster.State().Cluster != grid.Cluster {
			t.Error("it is another cluster")
		}
	})
}
