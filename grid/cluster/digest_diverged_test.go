package cluster

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
)

// A divergence stays in the status over a change of leader and a restart, and while the
// replicas that answer are equal but one is down. It goes when all are found equal.
func TestADivergenceOutlastsItsLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newRig(t, 3, NodeConfig{Dir: "data", VerifyEvery: -1})
		g.start("a", "b", "c")
		g.ready()
		g.eventually("the cluster is whole", g.whole)
		id := defaultSpace(t, g.nodes["a"].Router())
		write(t, g.nodes["a"].Router(), id, "k7", "right")
		g.agree()
		first, followers := g.roles("k7")
		for i, f := range followers {
			g.damage(f, "k7", id, byte(1<<i))
		}
		leader := func() (name string) {
			g.eventually("a member leads", func() bool { name, _ = g.roles("k7"); return name != "" })
			return name
		}
		differ := func() bool {
			want := []space.PartitionID{space.PartitionOf([]byte("k7"), g.cfg.Partitions)}
			return slices.ContainsFunc(g.status(leader()).Groups, func(v groupView) bool {
				return v.State == stateDiffers && slices.Equal(v.Differing, want)
			})
		}
		if g.inspect(first, "verify", new([]checkView)); !differ() {
			t.Fatal("the replicas are not found to differ")
		}
		g.crash(first)
		if !differ() {
			t.Error("the next leader does not know that the replicas differ")
		}

		// A restart reads the log again, which undoes the damage in memory.
		for _, f := range followers {
			g.crash(f)
		}
		g.start(followers...)
		if !differ() {
			t.Error("a restart has forgotten that the replicas differ")
		}
		time.Sleep(5 * time.Second)
		if g.inspect(leader(), "verify", new([]checkView)); !differ() {
			t.Error("two of three replicas have ended the divergence")
		}
		g.start(first)
		g.eventually("all replicas are found equal", func() bool { return !differ() })
		time.Sleep(time.Second)
		if g.crash(leader()); differ() {
			t.Error("the next leader takes the replicas to differ again")
		}
	})
}
