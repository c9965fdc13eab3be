package cluster

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/status/scale"
)

// settledWith waits until nothing is planned, and checks the policy and the number of groups.
func (g *rig) settledWith(policy string, groups int) {
	g.t.Helper()
	g.settled()
	if s := g.scale(); s.Settings.Groups != policy || len(s.Groups) != groups {
		g.t.Fatalf("%d members have %d groups under the policy %s, want %d under %s", len(s.Members), len(s.Groups), s.Settings.Groups, groups, policy)
	}
}

// underTransfers runs steps while a client transfers money between partitions and audits the sum. The
// accounts must have their sum at the end, and money must have moved during the steps.
func (g *rig) underTransfers(steps func()) {
	g.t.Helper()
	dial := g.net.Dialer("client")
	topology := NewRemoteTopology(dial, []string{"a:1"})
	defer topology.Close()
	r := NewRouter(RouterConfig{Topology: topology, Dial: dial})
	defer r.Close()
	if err := r.Ready(g.t.Context()); err != nil {
		g.t.Fatal(err)
	}
	b := &bank{t: g.t, r: r, id: defaultSpace(g.t, r), keys: keysApart(r, bankAccounts), stop: make(chan struct{})}
	for _, key := range b.keys {
		write(g.t, r, b.id, key, fmt.Sprintf("%d by 0", bankBalance))
	}
	b.wg.Go(func() { b.work(1) })
	func() {
		defer b.wg.Wait()
		defer close(b.stop)
		steps()
	}()
	for i, e := range b.entries {
		if !e.committed { // with one client, nothing conflicts
			g.t.Errorf("transaction %d of %d has failed", i+1, len(b.entries))
		}
	}
	audits := b.audits
	if b.transact(0, b.keys); audits == 0 || b.audits == audits {
		g.t.Errorf("%d audits during the steps, and %d after", audits, b.audits-audits)
	}
}

// Under prefer-one a grid keeps one group from one member to three, splits it beyond that with a warning, and merges
// the groups when it shrinks. Transactions stay whole throughout.
func TestOneGroupSplitsAndMerges(t *testing.T) {
	inRig(t, 1, NodeConfig{Groups: GroupsPreferOne, Partitions: bankAccounts}, func(_ *testing.T, g *rig, _ *Router) {
		g.order(&SetScale{GrowAfter: 2 * time.Second, ShrinkAfter: 2 * time.Second})
		g.underTransfers(func() {
			for _, member := range []string{"b", "c"} {
				g.start(member)
				g.settledWith(scale.PreferOne, 1)
			}
			g.start("d")
			g.noted(scale.KeepOneGroup)
			g.start("e")
			g.settledWith(scale.PreferOne, 5)
			for _, member := range []string{"d", "e"} {
				g.order(&DismissMember{Member: MemberID(member), Leave: true})
				g.ended(member, ErrRemoved)
			}
			g.settledWith(scale.PreferOne, 1)
		})
	})
}

// A grid of an earlier release keeps a group per member through its upgrade. It refuses the new policy
// below its level. Then one command merges its groups, without the delay for a grid that shrinks.
func TestAnUpgradedGridMergesItsGroupsWhenTold(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newRig(t, 3, NodeConfig{Dir: "data", Groups: defaultGroups, Partitions: bankAccounts})
		g.startEarly("a", "b", "c")
		g.raiseTo(space.LevelStrict)
		g.order(&SetScale{Groups: -1})
		_, err := g.nodes["a"].Router().Control(t.Context(), &SetScale{PreferOneGroup: true})
		if !errors.Is(err, control.ErrLevel) || !strings.Contains(err.Error(), "needs level 13") {
			t.Fatalf("at level 12: %v", err)
		}
		g.raiseTo(space.LevelOnePhase)
		g.settledWith(scale.Auto, 3)
		g.underTransfers(func() {
			g.order(&SetScale{PreferOneGroup: true})
			g.settledWith(scale.PreferOne, 1)
			time.Sleep(time.Second)
		})
	})
}

// A cold start keeps the policy for groups, and the entries.
func TestColdStartKeepsThePolicyForGroups(t *testing.T) {
	for policy, groups := range map[string]int{scale.Memory: 1, scale.Fewest: 1, scale.PreferOne: 1, scale.Auto: 3} {
		t.Run(policy, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g := startWithStores(t, NodeConfig{Groups: defaultGroups, Partitions: 3})
				g.settledWith(scale.Memory, 1)
				switch policy {
				case scale.Fewest:
					g.order(control.WithFewestGroups(&SetScale{}))
				case scale.Auto:
					g.order(&SetScale{Groups: -1})
				case scale.PreferOne:
					g.order(&SetScale{PreferOneGroup: true})
				}
				r := g.nodes["a"].Router()
				write(t, r, defaultSpace(t, r), "k", "v")
				time.Sleep(5 * time.Second) // for the stores
				for name, s := range g.stores {
					g.crash(name)
					s.thaw()
				}
				g.start("a", "b", "c")
				g.ready()
				r = g.nodes["a"].Router()
				if v, _ := read(t, r, defaultSpace(t, r), "k"); v != "v" || len(r.State().Groups) != groups {
					t.Errorf("it starts with %d groups and the value %q", len(r.State().Groups), v)
				}
				g.settledWith(policy, groups)
			})
		})
	}
}
