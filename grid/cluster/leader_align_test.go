package cluster

import (
	"testing"
	"time"
)

// After a network partition, a member gets its leadership back only when it has had time to dial the other voters.
func TestLeadershipReturnsAfterAPause(t *testing.T) {
	inRig(t, 3, NodeConfig{Partitions: 3}, func(t *testing.T, g *rig, _ *Router) {
		g.eventually("each member leads its group", g.whole)
		g.gossip.Isolate("c")
		g.net.Cut("c", "a")
		g.net.Cut("c", "b")
		seen := func() bool { return g.nodes["a"].Staying("c") || g.nodes["b"].Staying("c") }
		g.eventually("c is missed", func() bool { return !seen() && !g.leadsAny("c") })
		time.Sleep(3 * time.Second)

		g.gossip.Reconnect("c")
		g.net.Heal("c", "a")
		g.net.Heal("c", "b")
		g.eventually("c is seen", seen)
		back := time.Now()
		g.eventually("c leads its group again", g.whole)
		if waited := time.Since(back); waited < 1500*time.Millisecond {
			t.Errorf("the leadership returned %v after the member", waited)
		}
	})
}
