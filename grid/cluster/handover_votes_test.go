package cluster

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/internal/status/scale"
)

// terminate stops members at the same moment, as SIGTERM does, and returns the longest time that one
// of them spent in PrepareStop.
func (g *rig) terminate(names ...string) time.Duration {
	g.t.Helper()
	took := make([]time.Duration, len(names))
	var wg sync.WaitGroup
	for i, name := range names {
		n := g.nodes[name]
		delete(g.nodes, name)
		wg.Go(func() {
			ctx, cancel := context.WithTimeout(g.t.Context(), 25*time.Second)
			defer cancel()
			began := time.Now()
			if err := n.PrepareStop(ctx); err != nil {
				g.t.Errorf("%s: %v", name, err)
			}
			took[i] = time.Since(began)
			if err := n.Close(); err != nil {
				g.t.Errorf("%s: %v", name, err)
			}
		})
	}
	wg.Wait()
	return slices.Max(took)
}

// sharers returns two members, other than a, that vote in the same group.
func (g *rig) sharers() []string {
	for _, group := range g.scale().Groups {
		if others := slices.DeleteFunc(group.Voters, func(name string) bool { return name == "a" }); len(others) >= 2 {
			return others[:2]
		}
	}
	return nil
}

// Two of five members that stop together, or one after the other, leave every group a leader. One alone
// and all five at once do not wait, and change nothing.
func TestAnOrderlyStopLeavesAQuorum(t *testing.T) {
	inRig(t, 5, NodeConfig{Dir: "data", Groups: 2, Partitions: 2}, func(t *testing.T, g *rig, r *Router) {
		id := defaultSpace(t, r)
		serves := func(before, now string) {
			t.Helper()
			g.ready()
			for _, key := range []string{"j", "k", "l", "m"} {
				if v, _ := read(t, g.nodes["a"].Router(), id, key); v != before {
					t.Fatalf("%s is %q, want %q", key, v, before)
				}
				write(t, g.nodes["a"].Router(), id, key, now)
			}
		}
		serves("", "1")
		placement := func() string { return fmt.Sprint(g.nodes["a"].Cluster.State().Groups) }
		before, all := placement(), sortedNames(g.nodes)
		if took := g.terminate(all...); took > reachTime+2*stopEvery {
			t.Errorf("all five have waited for %v", took)
		}
		g.start(all...)
		serves("1", "2")
		g.settled()
		pair := g.sharers()
		if took := g.terminate(pair[0]); took >= stopEvery || placement() != before {
			t.Errorf("one has waited for %v; the placement was %s, and is %s", took, before, placement())
		}
		g.terminate(pair[1])
		serves("2", "3")
		g.start(pair...)
		g.settled()
		g.terminate(g.sharers()...)
		serves("3", "4")
	})
}

// A rolling restart of three members waits for nothing and moves no replica.
func TestARollingRestartMovesNothing(t *testing.T) {
	inRig(t, 3, NodeConfig{Dir: "data", Groups: 1, Partitions: 1}, func(t *testing.T, g *rig, r *Router) {
		before := r.State().Groups[0].Version
		for _, name := range sortedNames(g.nodes) {
			if took := g.terminate(name); took > 0 {
				t.Errorf("%s has waited for %v", name, took)
			}
			g.start(name)
			g.ready()
			g.until("the next may stop", func(s *scale.Status) bool { return s.Safe })
		}
		if after := g.nodes["a"].Cluster.State().Groups[0].Version; after != before {
			t.Errorf("the group has changed from version %d to %d", before, after)
		}
	})
}

// A member may stop exactly when every group has a quorum without it. That holds again once the
// replicas of a lost member are rebuilt, long before the surplus group is retired.
func TestWhichMembersMayStop(t *testing.T) {
	inRig(t, 4, NodeConfig{Groups: GroupsPreferOne, Partitions: 4}, func(t *testing.T, g *rig, _ *Router) {
		g.until("all may stop", func(s *scale.Status) bool { return s.Safe })
		g.crash("d")
		g.noted("d is away")
		g.until("only d may stop", func(s *scale.Status) bool {
			return !s.Safe && s.Members[3].MayStop && !slices.ContainsFunc(s.Members[:3], func(m scale.Member) bool { return len(m.NeededBy) == 0 })
		})
		g.order(&DismissMember{Member: "d", Lost: true})
		g.until("all may stop again", func(s *scale.Status) bool { return s.Safe && !s.Settled && len(s.Groups) == 4 })
	})
}

// A member beyond the target leaves. A new process of its name is kept out, and joins once the target
// is raised.
func TestMembersFollowTheTarget(t *testing.T) {
	inRig(t, 1, NodeConfig{Groups: 1, Partitions: 1}, func(t *testing.T, g *rig, r *Router) {
		g.cfg.Expect = 3
		g.start("sg-0", "sg-1")
		g.settled()
		g.order(&ScaleTo{Members: 1, CopiesMayShrink: true})
		g.ended("sg-1", ErrRemoved)
		g.start("sg-1")
		time.Sleep(3 * time.Second)
		if _, admitted := r.State().Member("sg-1"); admitted || len(control.Awaited(r.State())) > 0 {
			t.Errorf("sg-1 is not kept out: %+v", g.scale())
		}
		g.order(&ScaleTo{Members: 2})
		g.until("sg-1 votes again", func(s *scale.Status) bool { return len(s.Groups[0].Voters) == 3 })
	})
}
