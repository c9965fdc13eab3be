package cluster

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/control"
)

// controlLeader returns the member that leads the control group.
func (g *rig) controlLeader() (name string) {
	g.eventually("the control group has a leader", func() bool {
		for _, n := range g.nodes {
			if _, leads := n.ControlRaft.Leading(); leads {
				name = string(n.ID)
			}
		}
		return name != ""
	})
	return name
}

// The members' control states are compared periodically. A difference shows in the status, blocks
// an upgrade, and ends the leadership of a member that differs from the majority. Members of the
// first release do not support the request and are skipped.
func TestControlStatesAreCompared(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newRig(t, 3, NodeConfig{Partitions: 4, VerifyEvery: verifyOften})
		g.start("a", "b", "c")
		g.ready()
		g.eventually("the cluster is whole", g.whole)
		said := func() string { return g.status(g.controlLeader()).Groups[0].State }
		time.Sleep(3 * verifyOften)
		if said() != "" {
			t.Fatalf("equal states: %s", said())
		}
		leader := g.controlLeader()
		wrong := *g.nodes[leader].Cluster.State()
		wrong.LastSpace += 7
		synctest.Wait()
		control.SwapState(g.nodes[leader].Cluster, g.nodes[leader].Cluster.State(), &wrong)
		g.eventually("another member leads", func() bool { return g.controlLeader() != leader })
		g.eventually("the status says it", func() bool { return said() == stateDiffers })
		if reply, err := g.nodes["a"].Control(t.Context(), &RaiseLevel{}); err != nil || !errors.Is(reply.Err(), ErrNotUpgraded) {
			t.Errorf("the upgrade is finished: %+v, %v", reply, err)
		}
	})
}
