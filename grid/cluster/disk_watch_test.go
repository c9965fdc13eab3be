package cluster

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/internal/status/scale"
)

// syncDelay makes the syncs of a write-ahead log take a number of milliseconds.
type syncDelay struct{ millis atomic.Int64 }

func (*syncDelay) String() string { return "sync delay" }

// MaybeError implements errorfs.Injector.
func (d *syncDelay) MaybeError(op errorfs.Op) error {
	if (op.Kind == errorfs.OpFileSync || op.Kind == errorfs.OpFileSyncData) && strings.HasSuffix(op.Path, ".log") {
		time.Sleep(time.Duration(d.millis.Load()) * time.Millisecond)
	}
	return nil
}

// withSlowDisks runs a test on three durable members that are written to twice a second.
func withSlowDisks(t *testing.T, groups int, test func(*rig, map[string]*syncDelay)) {
	synctest.Test(t, func(t *testing.T) {
		g := newRig(t, 3, NodeConfig{Dir: "/data", Groups: groups, Partitions: 3})
		delays := map[string]*syncDelay{"a": {}, "b": {}, "c": {}}
		g.wrapDisk = func(name string, fs vfs.FS) vfs.FS { return errorfs.Wrap(fs, delays[name]) }
		g.start("a", "b", "c")
		g.ready()
		g.settled()
		ctx, stop := context.WithCancel(t.Context())
		ended, r := make(chan struct{}), g.nodes["a"].Router()
		go func() {
			defer close(ended)
			for i := 0; ctx.Err() == nil; i++ {
				if reply := write(t, r, defaultSpace(t, r), fmt.Sprint("k", i), "v"); reply.Err() != nil {
					t.Error(reply.Err())
				}
				time.Sleep(500 * time.Millisecond)
			}
		}()
		defer func() {
			stop()
			<-ended
			for _, d := range delays {
				d.millis.Store(0)
			}
			time.Sleep(time.Second)
		}()
		test(g, delays)
	})
}

// leadsAny reports whether a member leads a group, including the control group.
func (g *rig) leadsAny(name string) bool {
	return len(surveyCollector{g.nodes[name]}.own(g.t.Context()).Leads) > 0
}

// terms returns the sum of the terms of all groups, which any election raises.
func (g *rig) terms() (sum uint64) {
	for _, n := range g.nodes {
		for _, led := range (surveyCollector{n}).own(g.t.Context()).Leads {
			sum += led.Term
		}
	}
	return sum
}

func (g *rig) staysFor(d time.Duration, what string) {
	g.t.Helper()
	before := g.terms()
	if time.Sleep(d); g.terms() != before {
		g.t.Errorf("a leader has changed %s", what)
	}
}

// A member with a slow disk gives up its groups and is handed none, until its disk has been normal for a while.
func TestSlowDiskGivesUpLeading(t *testing.T) {
	for _, groups := range []int{1, 3} {
		withSlowDisks(t, groups, func(g *rig, delays map[string]*syncDelay) {
			slow := g.scale().Groups[0].Leader
			delays[slow].millis.Store(300)
			g.eventually("the slow member leads nothing", func() bool { return !g.leadsAny(slow) })
			g.settled()
			g.noted("member " + slow + " avoids leading: its disk")
			g.staysFor(15*time.Second, "while the disk is slow")
			delays[slow].millis.Store(0)
			g.staysFor(15*time.Second, "soon after the disk has recovered")
			g.eventually("the member leads again", g.whole)
		})
	}
}

// Leaders stay where they are if moving them would not make commits faster.
func TestSlowDisksOfAMajorityMoveNoLeader(t *testing.T) {
	withSlowDisks(t, 3, func(g *rig, delays map[string]*syncDelay) {
		version := g.nodes["a"].Cluster.State().Version
		delays["a"].millis.Store(200)
		delays["b"].millis.Store(100)
		g.staysFor(20*time.Second, "with two slow disks")
		delays["c"].millis.Store(100)
		g.staysFor(20*time.Second, "with three slow disks")
		if s := g.nodes["a"].Cluster.State(); s.Version != version {
			g.t.Errorf("a disk was recorded as slow: %+v", control.ExclusionOf(s, "a"))
		}
	})
}

// Draining a member's leaders moves no replica and outlasts a restart. The member still leads if nobody else can.
func TestDrainLeaders(t *testing.T) {
	inRig(t, 3, NodeConfig{Dir: "/data", Partitions: 3}, func(t *testing.T, g *rig, r *Router) {
		if _, err := r.Control(t.Context(), &control.SetSlowDisk{Member: "b", Incarnation: g.nodes["b"].Incarnation, Slow: true}); err == nil {
			t.Error("a client may declare a disk slow")
		}
		for _, name := range []string{"a", "c", "b"} { // one of them leads the control group
			g.order(&control.DrainLeaders{Member: MemberID(name), Drain: true})
			g.eventually(name+" leads nothing", func() bool { return !g.leadsAny(name) })
			if name != "b" {
				g.order(&control.DrainLeaders{Member: MemberID(name)})
			}
		}
		g.crash("b")
		g.start("b")
		g.ready()
		g.settled()
		g.staysFor(10*time.Second, "after the restart")
		if m := g.scale().Members[1]; g.leadsAny("b") || !slices.Equal(m.Replicas, []int{1, 2, 3}) || m.AvoidsLeading != scale.LeadersDrained {
			t.Errorf("the drained member: %+v", m)
		}
		g.order(&control.DrainLeaders{Member: "b"})
		g.eventually("each member leads its group again", g.whole)

		g.order(&control.DrainLeaders{Member: "a", Drain: true})
		g.order(&control.DrainLeaders{Member: "b", Drain: true})
		g.eventually("c leads all groups", func() bool { return !g.leadsAny("a") && !g.leadsAny("b") })
		g.crash("c")
		if reply := write(t, r, defaultSpace(t, r), "k", "v"); reply.Err() != nil {
			t.Errorf("with only drained members: %v", reply.Err())
		}
	})
}
