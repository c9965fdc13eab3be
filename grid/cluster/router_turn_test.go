package cluster

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/router"
)

// busiest returns the member that leads most groups, and one of its groups.
func (g *rig) busiest() (string, GroupID) {
	led := map[string][]GroupID{}
	best := ""
	for _, name := range sortedNames(g.nodes) {
		n := g.nodes[name]
		for _, gr := range n.Cluster.State().Groups {
			if h := n.replicaOf(gr.ID); h != nil && h.serving() != nil {
				led[name] = append(led[name], gr.ID)
			}
		}
		if best == "" || len(led[name]) > len(led[best]) {
			best = name
		}
	}
	if len(led[best]) == 0 {
		g.t.Fatal("nobody leads")
	}
	return best, led[best][0]
}

// keyIn returns a key in a partition of a group.
func keyIn(r *Router, g GroupID) string {
	for i := 0; ; i++ {
		if key := fmt.Sprint("k", i); r.State().Table[at(r, key)] == g {
			return key
		}
	}
}

// A client whose leader dies or falls silent goes on as soon as another one serves,
// and not after pauses of its own: in some milliseconds after a death, in a good
// heartbeat timeout and a half when the leader is cut off from the others and does
// not know it. Unless the leader is dead, now and then two followers stand at the same moment and have to do it
// again: two rounds of five may take another election timeout.
func TestClientsGoOnWithTheNextLeader(t *testing.T) {
	for _, c := range []struct {
		name  string
		fault func(g *rig, leader string)
		most  time.Duration
		again time.Duration // what two of five rounds may take beside that
	}{
		{"dead", func(g *rig, leader string) { g.crash(leader) }, 50 * time.Millisecond, 0},
		{"paused", func(g *rig, leader string) {
			for _, other := range append(sortedNames(g.nodes), "client") {
				if other != leader {
					g.net.Cut(leader, other)
				}
			}
		}, time.Second, time.Second},
		{"cut off from its followers", func(g *rig, leader string) {
			for other := range g.nodes {
				if other != leader {
					g.net.Cut(leader, other)
				}
			}
		}, time.Second, time.Second},
	} {
		t.Run(c.name, func(t *testing.T) {
			var took []time.Duration
			for range 5 {
				synctest.Test(t, func(t *testing.T) { took = append(took, writeOver(t, c.fault)) })
			}
			if slices.Sort(took); took[2] > c.most || took[4] > c.most+c.again {
				t.Errorf("the write took %v, want %v at most", took, c.most)
			}
		})
	}
}

// writeOver returns how long a write takes that finds its leader under a fault.
func writeOver(t *testing.T, fault func(g *rig, leader string)) time.Duration {
	g := newRig(t, 3, NodeConfig{Dir: "data"})
	g.start("a", "b", "c")
	g.ready()
	g.eventually("the cluster is whole", g.whole)
	time.Sleep(5 * time.Second) // leaders are where they are preferred
	r := g.client("client")
	id := defaultSpace(t, r)
	leader, group := g.busiest()
	key := keyIn(r, group)
	write(t, r, id, key, "before")
	fault(g, leader)
	began := time.Now()
	write(t, r, id, key, "after")
	took := time.Since(began)
	if v, ok := read(t, r, id, key); !ok || v != "after" {
		t.Errorf("read %q, %v", v, ok)
	}
	for _, a := range sortedNames(g.nodes) {
		g.net.Heal(leader, a)
		g.net.Heal(leader, "client")
	}
	return took
}

// Whoever cannot be asked for the state of the cluster does not keep the others
// from being asked.
func TestAMuteMemberHoldsNoRefreshUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newRig(t, 3, NodeConfig{})
		g.start("a", "b", "c")
		g.ready()
		dial := g.net.Dialer("client")
		topology := NewRemoteTopology(dial, []string{"a:1", "b:1"})
		defer topology.Close()
		g.net.Cut("a", "client")
		began := time.Now()
		if err := topology.Refresh(t.Context()); err != nil || time.Since(began) > router.AskTime+10*time.Millisecond {
			t.Errorf("%v after %v", err, time.Since(began))
		}
		g.net.Heal("a", "client")
	})
}

// Callers who share requests go on with the next leader as soon as one that is alone,
// see TestClientsGoOnWithTheNextLeader, also those who came after the request that
// found the leader dead or silent.
func TestManyCallersGoOnWithTheNextLeader(t *testing.T) {
	for _, x := range []struct {
		name  string
		fault func(g *rig, leader string)
		most  time.Duration
	}{
		{"dead", func(g *rig, leader string) { g.crash(leader) }, 50 * time.Millisecond},
		{"paused", func(g *rig, leader string) {
			for _, other := range append(sortedNames(g.nodes), "client") {
				if other != leader {
					g.net.Cut(leader, other)
				}
			}
		}, time.Second},
	} {
		t.Run(x.name, func(t *testing.T) {
			var took []time.Duration
			for range 3 {
				synctest.Test(t, func(t *testing.T) { took = append(took, longestOver(t, x.fault)) })
			}
			t.Log(took)
			if slices.Sort(took); took[1] > x.most {
				t.Errorf("the longest writes took %v, want %v at most", took, x.most)
			}
		})
	}
}

// longestOver returns how long the longest of many callers' writes takes while their leader
// comes under a fault.
func longestOver(t *testing.T, fault func(g *rig, leader string)) time.Duration {
	g := newRig(t, 3, NodeConfig{Dir: "data"})
	g.start("a", "b", "c")
	g.ready()
	g.eventually("the cluster is whole", g.whole)
	time.Sleep(5 * time.Second) // leaders are where they are preferred
	r := g.client("client")
	id := defaultSpace(t, r)
	leader, group := g.busiest()
	key := keyIn(r, group)
	var longest atomic.Int64
	var all sync.WaitGroup
	stop := make(chan struct{})
	for i := range 16 {
		all.Go(func() {
			for wait := time.Duration(i) * time.Millisecond; ; wait = 16 * time.Millisecond {
				select {
				case <-stop:
					return
				case <-time.After(wait):
				}
				began := time.Now()
				write(t, r, id, key, "v")
				for took := int64(time.Since(began)); ; {
					if old := longest.Load(); took <= old || longest.CompareAndSwap(old, took) {
						break
					}
				}
			}
		})
	}
	time.Sleep(100 * time.Millisecond)
	fault(g, leader)
	time.Sleep(time.Second)
	close(stop)
	all.Wait()
	for _, a := range sortedNames(g.nodes) {
		g.net.Heal(leader, a)
		g.net.Heal(leader, "client")
	}
	return time.Duration(longest.Load())
}
