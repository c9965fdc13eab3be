package cluster

import (
	"testing"
	"testing/synctest"

	"github.com/spacegrid/spacegrid/grid/internal/control"
)

// With durability in memory, each restart is a new incarnation. So after a rolling restart, the snapshot from which a
// member begins to replay the control log has no incarnation in common with the present, like the state after a cold
// start. A client must not go back to it.
func TestAClientIgnoresAMemberThatReplaysItsLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newRig(t, 3, NodeConfig{Dir: "data", Durability: control.Memory})
		g.start("a", "b", "c")
		g.ready()
		g.eventually("the cluster is whole", g.whole)
		id := defaultSpace(t, g.nodes["a"].Router())
		for _, name := range []string{"a", "b", "c"} {
			g.crash(name)
			g.start(name)
			g.ready()
			g.eventually("the cluster is whole again", g.whole)
		}
		r := g.client("client")
		known := r.State()

		// The client asks "a" first, which cannot catch up without its peers.
		g.crash("a")
		g.net.Cut("a", "b")
		g.net.Cut("a", "c")
		g.start("a")
		if s := g.nodes["a"].Cluster.State(); !s.Formed() || s.Version >= known.Version {
			t.Fatalf("the member is at version %d of %d; the test needs an early state", s.Version, known.Version)
		}
		if err := r.Refresh(t.Context()); err != nil {
			t.Error(err)
		}
		if s := r.State(); s.Version < known.Version {
			t.Errorf("the client went back from version %d to %d", known.Version, s.Version)
		}
		write(t, r, id, "k", "v")

		// A new client has nothing to compare with, and finds out from the next member.
		write(t, g.client("late"), id, "k", "w")
	})
}
