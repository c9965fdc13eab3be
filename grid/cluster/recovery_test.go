package cluster

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/status/overview"
	"github.com/spacegrid/spacegrid/internal/status/recovery"
)

// askRecovery sends a recovery.Request to a member.
func (g *rig) askRecovery(member string, accept bool) (plan recovery.Plan, err error) {
	b, err := g.nodes[member].Operate(g.t.Context(), fmt.Appendf(nil, `{"do":"recover","accept_loss":%t}`, accept))
	if err == nil {
		err = json.Unmarshal(b, &plan)
	}
	return plan, err
}

// refusesRecovery fails unless a member refuses to recover, for a reason that contains a text.
func (g *rig) refusesRecovery(member, why string) {
	g.t.Helper()
	if _, err := g.askRecovery(member, true); !errors.Is(err, space.ErrInvalid) || !strings.Contains(err.Error(), why) {
		g.t.Fatalf("%s answers %v, want a refusal with %q", member, err, why)
	}
}

// alarms returns the names of a member's alarms.
func (g *rig) alarms(member string) string {
	var v overview.View
	b, err := g.nodes[member].Inspect(g.t.Context(), "overview")
	if err := errors.Join(err, json.Unmarshal(b, &v)); err != nil {
		g.t.Fatal(err)
	}
	var names []string
	for _, a := range v.Alarms {
		names = append(names, a.Name)
	}
	return strings.Join(names, " ")
}

// startStored starts a cluster with disks and stores, and writes the keys k0 to k19.
func startStored(t *testing.T, members int) (*rig, space.ID) {
	t.Helper()
	g := newRig(t, members, NodeConfig{Dir: "/data", Partitions: 5})
	g.stores = map[string]*memoryStore{}
	for i := range members {
		g.stores[name(i)] = newMemoryStore()
		g.start(name(i))
	}
	g.ready()
	g.eventually("the cluster is whole", g.whole)
	r := g.nodes["a"].Router()
	id := defaultSpace(t, r)
	for i := range 20 {
		write(t, r, id, fmt.Sprint("k", i), "v")
	}
	time.Sleep(time.Second) // the followers' stores catch up
	return g, id
}

// wipe crashes members, and gives them empty disks and stores.
func (g *rig) wipe(names ...string) {
	for _, m := range names {
		g.crash(m)
		delete(g.disks, m)
		g.stores[m] = newMemoryStore()
	}
}

// restartRecovering starts every member again that has stopped for a recovery, and checks that it keeps its old logs.
func (g *rig) restartRecovering() {
	g.t.Helper()
	for _, m := range sortedNames(g.nodes) {
		if n := g.nodes[m]; n.Retiring() {
			if why := <-n.Dismissed(); !errors.Is(why, recovery.ErrRestart) {
				g.t.Fatalf("%s stops with %v", m, why)
			}
			_ = n.Close()
			g.start(m)
			if _, err := g.disks[m].Stat("/data.before-recovery-1/log"); err != nil {
				g.t.Errorf("the old logs of %s: %v", m, err)
			}
		}
	}
}

// A recovery is refused while a majority exists or may exist. Once it is gone, every member raises one alarm,
// the empty ones say why they wait, and a recovery brings back all that the remaining store has.
func TestRecoveryOfALostMajority(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, id := startStored(t, 3)
		g.refusesRecovery("c", "still has a majority")
		g.wipe("a", "b")
		g.start("a")
		time.Sleep(3 * time.Second)
		g.refusesRecovery("c", "member b does not answer")
		g.crash("c") // it has not replayed its logs when it recovers
		g.start("b", "c")
		g.eventually("all raise one alarm, and the empty ones say why they wait", func() bool {
			return g.alarms("a") == "majority-lost" && g.alarms("c") == "majority-lost" &&
				strings.Contains(g.nodes["b"].Monitor().Waiting(), "run spacegrid recover on c")
		})
		g.refusesRecovery("a", "not part of a cluster")
		plan, err := g.askRecovery("c", false)
		if got := fmt.Sprint(plan); err != nil || got != "{[c] [a b] [] 5 false}" || g.nodes["c"].AcceptsLoss() {
			t.Fatalf("without accepting the loss: %s, %v", got, err)
		}
		if _, err := g.askRecovery("c", true); err != nil {
			t.Fatal(err)
		}
		g.restartRecovering()
		g.ready()
		for i := range 20 {
			if v, _ := read(t, g.nodes["a"].Router(), id, fmt.Sprint("k", i)); v != "v" {
				t.Errorf("k%d is %q", i, v)
			}
		}
		g.eventually("no member accepts a further loss", func() bool {
			return !g.nodes["a"].AcceptsLoss() && !g.nodes["b"].AcceptsLoss() && !g.nodes["c"].AcceptsLoss()
		})
	})
}

// Of five members, some of a group's three replicas are lost. A recovery works whether or not the control
// group has kept its majority, and exactly the partitions that it names start empty.
func TestRecoveryOfOneGroup(t *testing.T) {
	for _, lost := range []int{2, 3} {
		t.Run(fmt.Sprint(lost), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g, id := startStored(t, 5)
				var wiped []string
				for _, r := range g.nodes["a"].Cluster.State().Groups[0].Replicas[:lost] {
					wiped = append(wiped, string(r.Member))
				}
				g.wipe(wiped...)
				survivor := sortedNames(g.nodes)[0]
				g.start(wiped...)
				g.eventually("the alarm is raised", func() bool { return g.alarms(survivor) == "majority-lost" })
				plan, err := g.askRecovery(survivor, true)
				if err != nil || len(plan.EmptyPartitions) > 0 != (lost == 3) {
					t.Fatalf("%+v, %v", plan, err)
				}
				g.restartRecovering()
				g.ready()
				for i := range 20 {
					key := fmt.Sprint("k", i)
					empty := slices.Contains(plan.EmptyPartitions, int(space.PartitionOf([]byte(key), plan.Partitions)))
					if _, found := read(t, g.nodes[survivor].Router(), id, key); found == empty {
						t.Errorf("%s is found: %t; the empty partitions are %v", key, found, plan.EmptyPartitions)
					}
				}
			})
		})
	}
}

// A member without a configured name and without logs takes its name from its store.
func TestAGeneratedNameOutlastsTheLogs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, _ := startStored(t, 1)
		cfg := g.nodes["a"].cfg
		g.crash("a")
		disk := vfs.NewCrashableMem()
		cfg.Name, cfg.Listen, cfg.Logs.FS, cfg.Snapshots.FS = "", "", disk, disk
		n, err := openNode(t.Context(), cfg)
		if err != nil {
			t.Fatal(err)
		}
		if g.nodes["a"] = n; n.Name() != "a" {
			t.Errorf("the member is now called %s", n.Name())
		}
	})
}

// Empty members that have seen a cluster, and lose sight of it before they are admitted, wait for it. They form no second one,
// although there are as many as Expect.
func TestJoinersThatLoseTheirClusterFormNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newRig(t, 2, NodeConfig{Dir: "/data", Partitions: 1, Groups: 1})
		g.start("a", "b")
		g.ready()
		between := func(change func(a, b string)) {
			for _, old := range []string{"a", "b"} {
				for _, joiner := range []string{"c", "d"} {
					change(old, joiner)
					change(joiner, old)
				}
			}
		}
		between(g.net.Cut) // only gossip gets through, so nobody is admitted
		g.start("c", "d")
		time.Sleep(5 * time.Second)
		between(g.gossip.Cut)
		if time.Sleep(time.Minute); g.nodes["c"].Cluster.State().Formed() {
			t.Fatal("the joiners have formed a cluster of their own")
		}
		between(g.net.Heal)
		between(g.gossip.Heal)
		g.eventually("all are in one cluster", func() bool { return len(g.nodes["c"].Cluster.State().Members) == 4 })
	})
}

// Two clusters behind the same seeds both raise an alarm, which ends after one of them has stopped.
func TestTwoClustersRaiseAnAlarm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newRig(t, 2, NodeConfig{Dir: "/data", Partitions: 1})
		seeds := g.seeds
		g.cfg.Expect, g.seeds = 1, nil
		g.start("a", "b") // without seeds, each forms its own cluster
		g.ready()
		time.Sleep(time.Second)
		g.crash("a")
		g.seeds = seeds
		g.start("a")
		g.eventually("both raise the alarm", func() bool { return g.alarms("a") == "two-clusters" && g.alarms("b") == "two-clusters" })
		for range 12 {
			if time.Sleep(10 * time.Second); g.alarms("a") != "two-clusters" || g.alarms("b") != "two-clusters" {
				t.Fatal("the alarm has ended while both run")
			}
		}
		g.crash("a")
		g.eventually("the alarm ends", func() bool { return g.alarms("b") == "" })
	})
}
