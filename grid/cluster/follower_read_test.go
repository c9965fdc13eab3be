package cluster

import (
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
)

// threeWhole starts three members that all hold every partition.
func threeWhole(t *testing.T) (*rig, space.ID) {
	g := newRig(t, 3, NodeConfig{})
	g.start("a", "b", "c")
	g.ready()
	g.eventually("the cluster is whole", g.whole)
	return g, defaultSpace(t, g.nodes["a"].Router())
}

func lookupOf(n *localNode, id space.ID, key string) *Lookup {
	return &Lookup{Get: Get{Partition: at(n.Router(), key), Space: id, Key: []byte(key)}}
}

// Every member answers reads of all groups from its own replicas, and they show each write as soon as
// it is acknowledged.
func TestMembersReadFromTheirOwnReplicas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, id := threeWhole(t)
		for round := range 9 {
			writer, reader, want := g.nodes[name(round%3)], g.nodes[name(round/3)], strconv.Itoa(round)
			lookups := []*Lookup{lookupOf(reader, id, "absent")}
			for i := range 16 {
				write(t, writer.Router(), id, strconv.Itoa(i), want)
				lookups = append(lookups, lookupOf(reader, id, strconv.Itoa(i)))
			}
			if rest := reader.readReplicas(t.Context(), lookups); len(rest) > 0 {
				t.Fatalf("%s leaves %d reads to the leaders", reader.ID, len(rest))
			}
			if code := lookups[0].Found.Code; code != space.CodeNotFound {
				t.Errorf("an absent key: %v", code)
			}
			for _, l := range lookups[1:] {
				if got := string(l.Found.Entry.Value); got != want {
					t.Errorf("%s reads %q under %s, want %q", reader.ID, got, l.Key, want)
				}
			}
		}
	})
}

// A follower shows an entry until its lease ends on the leader's clock, and not a moment longer,
// although its expiry is not in the log yet.
func TestFollowerReadsEndWithTheLease(t *testing.T) {
	const lease = 1030 * time.Millisecond
	synctest.Test(t, func(t *testing.T) {
		g, id := threeWhole(t)
		for _, n := range g.nodes {
			one(t, n.Router(), "k", space.Op{Code: space.OpWrite, Space: id, Key: []byte("k"), Value: []byte("v"), Lease: lease})
			time.Sleep(lease - time.Millisecond)
			l := lookupOf(n, id, "k")
			if rest := n.readReplicas(t.Context(), []*Lookup{l}); len(rest) > 0 || l.Found.Code != space.OK {
				t.Errorf("%s, before the end: %v, and %d reads left", n.ID, l.Found.Code, len(rest))
			}
			time.Sleep(time.Millisecond)
			if value, found := read(t, n.Router(), id, "k"); found {
				t.Errorf("%s reads %q at the end", n.ID, value)
			}
		}
	})
}

// Reads that need the leader's own state go to the leader, and so do those of a space that the
// replica does not know.
func TestFollowersLeaveSomeReadsToTheLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, id := threeWhole(t)
		write(t, g.nodes["a"].Router(), id, "k", "v")
		for what, change := range map[string]func(*Get){
			"settled":         func(get *Get) { get.Settled = true },
			"observed":        func(get *Get) { get.Observe = true },
			"unknown space":   func(get *Get) { get.Space = id + 100 },
			"wrong partition": func(get *Get) { get.Partition = (get.Partition + 1) % space.PartitionID(g.cfg.Partitions) },
		} {
			for _, n := range g.nodes {
				l := lookupOf(n, id, "k")
				if change(&l.Get); len(n.readReplicas(t.Context(), []*Lookup{l})) != 1 {
					t.Errorf("%s: %s has answered %v", what, n.ID, l.Found.Code)
				}
			}
		}
	})
}
