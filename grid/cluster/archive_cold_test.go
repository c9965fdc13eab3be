package cluster

import (
	"bytes"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/spacegrid/spacegrid/grid/space"
)

const (
	coldLimit   = 4 * 256 << 10 // of a space in four partitions
	coldEntries = 2400          // of 1000 bytes: more than twice that
)

// fillLimited makes a space with a memory limit and writes more into it than that.
func fillLimited(t *testing.T, r *Router) space.ID {
	t.Helper()
	made, err := r.Control(t.Context(), &CreateSpace{Definition: space.Definition{Name: "limited", MemoryLimit: coldLimit}})
	if err != nil || made.Err() != nil {
		t.Fatal(err, made.Err())
	}
	for i := range coldEntries {
		write(t, r, made.Space, fmt.Sprint(i), string(bytes.Repeat([]byte("x"), 1000)))
	}
	return made.Space
}

// resident returns what a space takes in the memory of a member's partitions.
func (n *localNode) resident(id space.ID) (bytes int64) {
	for i := range n.groups {
		if h := n.groups[i].Load(); h != nil {
			for _, p := range h.FSM.All() {
				bytes += p.Resident(id)
			}
		}
	}
	return bytes
}

// TestAColdStartLeavesNoEntryBehind: a partition may be loaded from the store of a member that will
// not host it. That store is never read again, so no entry may remain only there.
func TestAColdStartLeavesNoEntryBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newRig(t, 2, NodeConfig{Copies: 1, Partitions: 4, Groups: 2, HoldBackWait: time.Minute})
		g.stores = map[string]*memoryStore{"a": newMemoryStore(), "b": newMemoryStore()}
		seeds := g.seeds
		g.cfg.Expect, g.seeds = 1, seeds[:1]
		g.start("a")
		g.ready()
		id := fillLimited(t, g.nodes["a"].Router())
		time.Sleep(time.Second)
		g.stores["a"].freeze()
		g.crash("a")
		g.stores["a"].thaw()

		g.cfg.Expect, g.seeds = 2, seeds
		g.start("a", "b")
		g.ready()
		r := g.nodes["a"].Router()
		for i := range coldEntries {
			if _, ok := read(t, r, id, fmt.Sprint(i)); !ok {
				t.Fatalf("entry %d is gone", i)
			}
		}
		if g.nodes["b"].resident(id) == 0 {
			t.Fatal("b holds nothing: nothing was tried")
		}
		g.eventually("b keeps to the limit", func() bool { return g.nodes["b"].resident(id) <= coldLimit/2 })
		for i := range coldEntries {
			if _, ok := read(t, r, id, fmt.Sprint(i)); !ok {
				t.Fatalf("entry %d is gone after others went to the archive", i)
			}
		}
	})
}

// TestAFullSpaceTakesWritesAfterAColdStart: nothing goes to the archive until the groups
// have snapshots of their own, and there is room until then.
func TestAFullSpaceTakesWritesAfterAColdStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newRig(t, 1, NodeConfig{Dir: "data", Partitions: 4, HoldBackWait: time.Minute})
		g.stores = map[string]*memoryStore{"a": newMemoryStore()}
		g.start("a")
		g.ready()
		id := fillLimited(t, g.nodes["a"].Router())
		time.Sleep(time.Second)
		g.crash("a")
		g.stores["a"].thaw()
		g.disks = map[string]*vfs.MemFS{}
		g.cfg.HoldBackWait = -1
		g.start("a")
		g.ready()
		for i := range 4 * 4 {
			write(t, g.nodes["a"].Router(), id, fmt.Sprint("new", i), "x")
		}
	})
}
