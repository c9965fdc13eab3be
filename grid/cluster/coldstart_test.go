package cluster

import (
	"errors"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/spacegrid/spacegrid/grid/space"
)

// storesOnly is a cluster of three whose members shut down cleanly and then lost their logs, so
// that only their stores are left, with "first" under the key "k".
func storesOnly(t *testing.T) *rig {
	t.Helper()
	g := startWithStores(t, NodeConfig{Dir: "data", Durability: Disk})
	g.eventually("the cluster is whole", g.whole)
	r := g.nodes["a"].Router()
	write(t, r, defaultSpace(t, r), "k", "first")
	time.Sleep(time.Second)
	g.crashAll()
	for m := range g.disks {
		g.disks[m] = vfs.NewCrashableMem()
	}
	return g
}

// crashAll ends all members at once, and nothing reaches their stores afterwards.
func (g *rig) crashAll() {
	for _, st := range g.stores {
		st.freeze()
	}
	for _, m := range sortedNames(g.nodes) {
		g.crash(m)
	}
	for _, st := range g.stores {
		st.thaw()
	}
	time.Sleep(time.Second)
}

// Members whose stores are at the same position cold start from their own stores, without sending
// data to each other. Until a group has a full snapshot, its log builds on the stores, which are
// therefore not fed. A second power failure loses nothing.
func TestAColdStartReadsEachStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := storesOnly(t)
		for _, st := range g.stores {
			st.hideRows()
		}
		g.cfg.snapshotLate = time.Hour
		g.start("a", "b", "c")
		g.ready()
		g.cfg.snapshotLate = 0
		r := g.nodes["a"].Router()
		id := defaultSpace(t, r)
		p := at(r, "k")
		if v, _ := read(t, r, id, "k"); v != "first" {
			t.Fatalf("the key is %q after the cold start", v)
		}
		write(t, r, id, "k", "second")
		for m, n := range g.nodes {
			h := n.replicaOf(r.State().Table[p])
			g.eventually("the store is read", func() bool { return !h.FSM.Loading.Load() })
			if members := h.Raft.Status().Members; len(members) != 3 {
				t.Errorf("%s: %d replicas of three serve", m, len(members))
			}
			if !h.storeBacked() {
				t.Errorf("%s: the first snapshot has everything that the store has", m)
			}
		}
		g.crashAll()
		g.start("a", "b", "c")
		g.ready()
		r = g.nodes["b"].Router()
		if v, _ := read(t, r, id, "k"); v != "second" {
			t.Errorf("the key is %q: what was acknowledged after the cold start is lost", v)
		}
		g.eventually("the stores are fed", func() bool {
			for _, st := range g.stores {
				st.mu.Lock()
				v := string(st.rows[p].Spaces[id]["k"].Value)
				st.mu.Unlock()
				if v != "second" {
					return false
				}
			}
			return true
		})
		g.eventually("the cluster is whole", g.whole)
		g.agree()
		write(t, g.nodes["a"].Router(), id, "k", "third")
		g.crashAll()
		g.start("a", "b", "c")
		g.ready()
		if v, _ := read(t, g.nodes["c"].Router(), id, "k"); v != "third" {
			t.Errorf("the key is %q: what was acknowledged with a snapshot of its own is lost", v)
		}
	})
}

// A member cannot use logs that build on a store that is missing or damaged. It reports that, and
// copies everything from the others at its next start.
func TestAStoreIsLostRightAfterAColdStart(t *testing.T) {
	for _, damaged := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			g := storesOnly(t)
			g.cfg.snapshotLate = time.Hour
			g.start("a", "b", "c")
			g.ready()
			g.eventually("the cluster is whole", g.whole)
			id := defaultSpace(t, g.nodes["a"].Router())
			write(t, g.nodes["a"].Router(), id, "k", "second")
			g.crash("c")
			g.stores["c"] = newMemoryStore()
			g.stores["c"].lost = damaged
			g.cfg.snapshotLate = 0
			g.crash("a")
			g.start("a")
			g.crash("b")
			g.start("b")
			var ended atomic.Bool
			g.cfg.Logs.OnFatal = func(err error) { ended.Store(errors.Is(err, ErrStoreMoved)) }
			g.start("c")
			g.eventually("the member ends", ended.Load)
			g.crash("c")
			g.start("c")
			g.ready()
			g.eventually("the cluster is whole again", g.whole)
			g.agree()
			if v, _ := read(t, g.nodes["c"].Router(), id, "k"); v != "second" {
				t.Errorf("the key is %q", v)
			}
		})
	}
}

// A replica votes and acknowledges while it loads from its store. So a group serves, with full
// durability, as soon as its leader has loaded.
func TestGroupsServeWhileOthersReadTheirStores(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := storesOnly(t)
		loaded := make(chan struct{})
		g.stores["c"].slow = loaded
		g.start("a", "b", "c")
		r := g.nodes["a"].Router()
		g.eventually("a group serves", func() bool { return servedBy(g, "a") != nil })
		h := servedBy(g, "a")
		if members := h.Raft.Status().Members; len(voters(members)) != 3 {
			t.Errorf("it serves with %v", members)
		}
		if state, _ := g.nodes["c"].replicaOf(h.ID).state(); state != stateLoading {
			t.Errorf("the replica on c is %q", state)
		}
		g.crash("b") // a and c are the quorum for the following writes
		key := keyOf(r, h.ID)
		write(t, r, defaultSpace(t, r), key, "with c alone")
		close(loaded)
		g.start("b")
		g.eventually("the cluster is whole", g.whole)
		g.agree()
		if v, _ := read(t, g.nodes["c"].Router(), defaultSpace(t, r), key); v != "with c alone" {
			t.Errorf("the key is %q", v)
		}
	})
}

// servedBy returns a group that a member serves as its leader, or nil.
func servedBy(g *rig, member string) *groupReplica {
	n := g.nodes[member]
	for i := range n.groups {
		if h := n.groups[i].Load(); h != nil && h.serving() != nil {
			return h
		}
	}
	return nil
}

// keyOf returns a key whose partition is of a group.
func keyOf(r *Router, id GroupID) string {
	for i := 0; ; i++ {
		if key := "k" + strconv.Itoa(i); r.State().Table[at(r, key)] == id {
			return key
		}
	}
}

// An unreadable store does not stop a cold start, because another member's store is at the same
// position. The unreadable one is rewritten afterwards.
func TestAColdStartWithAStoreThatCannotBeRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := storesOnly(t)
		c := g.stores["c"]
		c.torn = true
		for _, rows := range c.rows {
			for _, entries := range rows.Spaces {
				clear(entries)
			}
		}
		g.start("a", "b", "c")
		g.ready()
		g.eventually("the cluster is whole", g.whole)
		r := g.nodes["c"].Router()
		id := defaultSpace(t, r)
		if v, _ := read(t, r, id, "k"); v != "first" {
			t.Errorf("the key is %q", v)
		}
		g.agree()
		g.eventually("c's store has it again", func() bool {
			c.mu.Lock()
			defer c.mu.Unlock()
			return string(c.rows[at(r, "k")].Spaces[id]["k"].Value) == "first"
		})
	})
}

// A suspect store does not affect other sinks. They follow the changelog, and the store is still
// due for replacement after they have received snapshots.
func TestADoubtfulStoreIsNoMatterOfOtherSinks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := startWithStores(t, NodeConfig{})
		g.eventually("the cluster is whole", g.whole)
		h := servedBy(g, "a")
		p := at(g.nodes["a"].Router(), keyOf(g.nodes["a"].Router(), h.ID))
		own, other := storeSource{h: h, id: p}, storeSource{h: h, id: p, external: true}
		last := own.Describe().Last
		h.suspectStores.Store(p, struct{}{})
		_, _, cut := other.Cut(t.Context())
		if _, err := other.Read(nil, last, 1); err != nil || cut != nil {
			t.Errorf("another sink is told %v and %v", err, cut)
		}
		if _, err := own.Read(nil, last, 1); !errors.Is(err, space.ErrTrimmed) {
			t.Errorf("the doubtful store is told %v", err)
		}
		_, _, cut = own.Cut(t.Context())
		if _, err := own.Read(nil, last, 1); err != nil || cut != nil {
			t.Errorf("after its image it is told %v and %v", err, cut)
		}
	})
}

// A former leader applies no backpressure, whatever it did as the leader.
func TestWhoHoldsWritesBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := startWithStores(t, NodeConfig{})
		g.eventually("the cluster is whole", g.whole)
		id := servedBy(g, "a").ID
		for m, n := range g.nodes {
			h := n.groups[id].Load()
			h.backpressure.Store(&backpressureState{behind: map[space.PartitionID]string{1: "pg, other"}})
			if holds, leads := n.HoldsBack("pg"), h.serving() != nil; holds != leads {
				t.Errorf("%s holds back: %t, leads: %t", m, holds, leads)
			}
		}
	})
}
