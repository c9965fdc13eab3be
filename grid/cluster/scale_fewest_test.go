package cluster

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/status/scale"
)

const (
	// A member of a memoryRig has memory for about 100 entries of ballastBytes, and refuses writes from about 80.
	ballastBytes = 8000
	rigMemory    = 800_000
)

// memoryRig is a rig whose members need as much memory as the entries of their replicas take.
type memoryRig struct {
	*rig
	written int
}

// inMemoryRig runs a test with so many members under the policy fewest, in the given zones.
func inMemoryRig(t *testing.T, members int, zones string, test func(*testing.T, *memoryRig)) {
	t.Helper()
	inMemoryRigOf(t, GroupsFewest, members, zones, test)
}

func inMemoryRigOf(t *testing.T, policy, members int, zones string, test func(*testing.T, *memoryRig)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		g := &memoryRig{rig: newRig(t, members, NodeConfig{Groups: policy, Partitions: 20, MaxMemory: rigMemory, Dir: "data"})}
		g.stores = map[string]*memoryStore{}
		for i := range members {
			if zones != "" {
				g.cfg.Zone = zones[i : i+1]
			}
			g.join(name(i))
		}
		g.ready()
		g.settled()
		g.order(&SetScale{GrowAfter: 3 * time.Second, ShrinkAfter: 3 * time.Second, LostAfter: time.Second})
		test(t, g)
	})
}

func (g *memoryRig) join(member string) {
	var node atomic.Pointer[localNode]
	g.cfg.NeededMemory = func() (bytes int64) {
		n := node.Load()
		if n == nil {
			return 0
		}
		for h := range n.replicas {
			for _, p := range h.FSM.All() {
				for _, def := range n.Cluster.State().Spaces {
					charge, _ := p.Charge(def.ID)
					bytes += charge * 3 / 4 // without its allowance for garbage
				}
			}
		}
		return bytes
	}
	if g.stores[member] == nil {
		g.stores[member] = newMemoryStore()
	}
	g.start(member)
	node.Store(g.nodes[member])
}

// ballastKey returns a key of partition i modulo their number, so that they fill evenly.
func ballastKey(r *Router, i int) string {
	for try := 0; ; try++ {
		if key := fmt.Sprint("ballast", i, "-", try); int(at(r, key)) == i%len(r.State().Table) {
			return key
		}
	}
}

// fill writes until there are so many entries. None may be refused.
func (g *memoryRig) fill(entries int, pause time.Duration) {
	g.t.Helper()
	r := g.nodes["a"].Router()
	for ; g.written < entries; g.written++ {
		if reply := write(g.t, r, defaultSpace(g.t, r), ballastKey(r, g.written), strings.Repeat("x", ballastBytes)); reply.Err() != nil {
			g.t.Fatalf("entry %d: %v", g.written, reply.Err())
		}
		time.Sleep(pause)
	}
}

// deleteDownTo deletes entries until so many are left. It then waits for the followers: while one still has the entries,
// no merge is due, and the grid reports that it has settled.
func (g *memoryRig) deleteDownTo(entries int) {
	g.t.Helper()
	r := g.nodes["a"].Router()
	for ; g.written > entries; g.written-- {
		key := ballastKey(r, g.written-1)
		one(g.t, r, key, space.Op{Code: space.OpTake, Space: defaultSpace(g.t, r), Key: []byte(key)})
	}
	time.Sleep(time.Second)
}

// has checks that a member reads every entry.
func (g *memoryRig) has(member string) {
	g.t.Helper()
	r := g.nodes[member].Router()
	for i := range g.written {
		if v, _ := read(g.t, r, defaultSpace(g.t, r), ballastKey(r, i)); len(v) != ballastBytes {
			g.t.Fatalf("entry %d has %d bytes at member %s", i, len(v), member)
		}
	}
}

// holds checks the members' shares of the data, in the order of their names.
func (g *memoryRig) holds(want ...int) {
	g.t.Helper()
	var shares []int
	for _, m := range g.scale().Members {
		shares = append(shares, m.Share)
	}
	if !slices.Equal(shares, want) {
		g.t.Fatalf("the members hold %v percent, want %v", shares, want)
	}
}

// Four members have one group, until memory calls for more. They then take more than one member could, without a
// refused write, while transactions stay whole. A cold start keeps the data spread, and deletes merge the groups.
func TestMemorySplitsAndMergesGroups(t *testing.T) {
	inMemoryRig(t, 4, "", func(t *testing.T, g *memoryRig) {
		g.fill(40, 0)
		time.Sleep(10 * time.Second)
		g.settledWith(scale.Fewest, 1)
		g.holds(100, 100, 100, 0)
		g.fill(55, 0)
		g.underTransfers(func() {
			g.fill(68, 600*time.Millisecond)
			g.settledWith(scale.Fewest, 4)
		})
		g.fill(90, 0)
		g.holds(75, 75, 75, 75)

		time.Sleep(5 * time.Second) // for the stores
		for _, member := range sortedNames(g.nodes) {
			g.crash(member)
			g.stores[member].thaw()
			delete(g.disks, member)
		}
		for i := range 4 {
			g.join(name(i))
		}
		g.ready()
		g.holds(75, 75, 75, 75)
		g.has("d")

		// A partition's weight includes about one deleted entry, which at this size is most of the room below the mark.
		g.deleteDownTo(4)
		g.settledWith(scale.Fewest, 1)
		g.has("d")
	})
}

// A grid that grows from three members to six splits once. The loss of a member keeps both groups, with all their
// copies, until an operator removes it.
func TestOneOfSixMembersIsLostForGood(t *testing.T) {
	inMemoryRig(t, 3, "", func(_ *testing.T, g *memoryRig) {
		g.fill(10, 0)
		g.join("d")
		g.join("e")
		g.settledWith(scale.Fewest, 1)
		g.join("f")
		g.settledWith(scale.Fewest, 2)
		g.holds(50, 50, 50, 50, 50, 50)
		g.crash("f")
		g.until("f is replaced", func(s *scale.Status) bool { return s.DoneWith("f") })
		time.Sleep(10 * time.Second)
		g.settledWith(scale.Fewest, 2)
		g.has("e")
		g.order(&RemoveMember{Member: "f"})
		g.settledWith(scale.Fewest, 1)
		g.has("e")
	})
}

// If no member has the memory for the replica of a lost one, the data is spread further until all copies fit.
func TestARepairMindsTheMemory(t *testing.T) {
	inMemoryRig(t, 6, "", func(t *testing.T, g *memoryRig) {
		g.fill(100, 0)
		g.crash("f")
		g.noted("too little memory")
		g.until("f is replaced", func(s *scale.Status) bool {
			for _, m := range s.Members {
				if m.NeededMemory > rigMemory*87/100 {
					t.Fatalf("member %s needs %d bytes", m.Name, m.NeededMemory)
				}
			}
			return s.DoneWith("f") && s.Settled
		})
		g.holds(60, 60, 60, 60, 60, 0)
		g.has("e")
	})
}

// A partition does not move to a member that it would fill.
func TestAMoveMindsTheMemory(t *testing.T) {
	inMemoryRig(t, 6, "", func(_ *testing.T, g *memoryRig) {
		g.fill(150, 0)
		g.order(&MovePartition{Partition: 0, To: 2})
		g.noted("given up: member d: it has too little memory")
	})
}

// A member without data is the one that replaces a lost member, so no other gets a second replica.
func TestAMemberWithoutDataReplacesALostOne(t *testing.T) {
	inMemoryRig(t, 7, "", func(_ *testing.T, g *memoryRig) {
		g.fill(20, 0)
		g.holds(50, 50, 50, 50, 50, 50, 0)
		g.crash("b")
		g.until("b is replaced", func(s *scale.Status) bool { return s.DoneWith("b") })
		g.settledWith(scale.Fewest, 2)
		g.holds(50, 0, 50, 50, 50, 50, 50)
		g.crash("c")
		g.has("g")
	})
}

// Both groups of six members outlast a zone, and stay two when its members are declared lost.
func TestTwoGroupsOutlastAZone(t *testing.T) {
	inMemoryRig(t, 6, "xxyyzz", func(_ *testing.T, g *memoryRig) {
		g.fill(10, 0)
		g.crash("c")
		g.crash("d")
		g.fill(20, 0)
		g.until("the zone is replaced", func(s *scale.Status) bool { return s.DoneWith("c") && s.DoneWith("d") })
		time.Sleep(10 * time.Second)
		g.settledWith(scale.Fewest, 2)
		g.has("f")
	})
}

// A member without data is ready only while it reaches its cluster.
func TestAMemberWithoutDataIsReadyWithItsCluster(t *testing.T) {
	inMemoryRig(t, 4, "", func(t *testing.T, g *memoryRig) {
		n := g.nodes["d"]
		ready := func() bool {
			v, err := inspector{n}.statusView(t.Context())
			return err == nil && v.Ready
		}
		g.eventually("d is ready", ready)
		defer g.cutOff("d").stop(nil)
		g.eventually("d is not ready", func() bool { return !ready() })
	})
}

// A grid of an earlier policy merges its groups as soon as it is told to keep the fewest.
func TestAGridIsToldToKeepTheFewestGroups(t *testing.T) {
	inRig(t, 4, NodeConfig{Groups: GroupsAuto, Partitions: 4}, func(_ *testing.T, g *rig, _ *Router) {
		g.settledWith(scale.Auto, 4)
		g.order(control.WithFewestGroups(&SetScale{}))
		g.settledWith(scale.Fewest, 1)
	})
}

// A new grid of six members has one group until its memory calls for two, and one again once the data has gone.
func TestANewGridSplitsOnlyForMemory(t *testing.T) {
	inMemoryRigOf(t, defaultGroups, 6, "", func(t *testing.T, g *memoryRig) {
		g.fill(40, 0)
		time.Sleep(10 * time.Second)
		g.settledWith(scale.Memory, 1)
		g.holds(100, 100, 100, 0, 0, 0)
		g.fill(60, 0)
		g.settledWith(scale.Memory, 2)
		g.holds(50, 50, 50, 50, 50, 50)
		g.has("f")

		g.deleteDownTo(4)
		g.settledWith(scale.Memory, 1)
		g.has("f")
	})
}
