package cluster

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// startAt starts a member with its disk on another host of the rig. If advertise is set, the member listens
// on the IP address of its gossip, and advertises a name that leads nowhere, like one in a stale DNS cache.
func (g *rig) startAt(name, host string, advertise bool) {
	g.t.Helper()
	cfg, transport := g.cfg, g.gossip.Transport(host)
	cfg.Name, cfg.Listen, cfg.Seeds = MemberID(name), host+":1", g.seeds
	if advertise {
		ip, _, _ := strings.Cut(transport.Addr(), ":")
		cfg.Listen, cfg.Advertise, cfg.GossipAdvertise = ip+":1", name+".stale:1", transport.Addr()
	}
	cfg.Network = Network{Listen: g.net.Listen, Dial: g.net.Dialer(host), Gossip: transport}
	g.gossip.Reconnect(host)
	if g.disks[name] == nil {
		g.disks[name] = vfs.NewCrashableMem()
	}
	cfg.Logs.FS, cfg.Snapshots.FS, cfg.Logs.MemTableBytes = g.disks[name], g.disks[name], 1<<20
	n, err := openNode(g.t.Context(), cfg)
	if err != nil {
		g.t.Fatalf("start %s at %s: %v", name, host, err)
	}
	g.nodes[name] = n
}

// kill ends a member without a word, wherever it runs.
func (g *rig) kill(name string) {
	g.nodes[name].stop(nil)
	delete(g.nodes, name)
}

// readyWithin fails unless all members are ready within a span of virtual time.
func (g *rig) readyWithin(limit time.Duration) {
	g.t.Helper()
	ctx, cancel := context.WithTimeout(g.t.Context(), limit)
	defer cancel()
	for name, n := range g.nodes {
		if err := n.Ready(ctx); err != nil {
			g.describe()
			g.t.Fatalf("%s is not ready within %v: %v", name, limit, err)
		}
	}
}

// When two members swap their addresses, a request for one is never answered by the other, and the cluster
// serves again within seconds, with all its data.
func TestMembersSwapAddresses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newRig(t, 3, NodeConfig{Dir: "/data", Partitions: 3})
		g.start("a", "b", "c")
		g.ready()
		g.eventually("the cluster is whole", g.whole)
		a := g.nodes["a"]
		id := defaultSpace(t, a.Router())
		write(t, a.Router(), id, "k", "v")
		g.kill("b")
		g.kill("c")
		g.startAt("c", "b", false)
		time.Sleep(time.Second) // a now has links for b that lead to c
		if answer, _, err := a.IdentityOf(t.Context(), "b"); err == nil {
			t.Errorf("a request for b was answered by %s", answer.ID)
		}
		if _, err := a.Router().Member(t.Context(), "b"); err == nil {
			t.Error("the router takes c for b")
		}
		g.startAt("b", "c", false)
		g.readyWithin(5 * time.Second)
		if v, _ := read(t, g.nodes["b"].Router(), id, "k"); v != "v" {
			t.Errorf("k is %q", v)
		}
		g.agree()
	})
}

// Members reach each other without resolving an advertised name. A restarted member finds the others at the
// addresses that it remembers, even if none of its seeds is valid any more.
func TestMembersDoNotDependOnDNS(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newRig(t, 3, NodeConfig{Dir: "/data", Partitions: 3})
		for _, name := range []string{"a", "b", "c"} {
			g.startAt(name, name, true)
		}
		g.ready()
		g.eventually("the cluster is whole", g.whole)
		for _, name := range []string{"a", "b", "c"} {
			g.kill(name)
			g.startAt(name, "new-"+name, true)
			g.readyWithin(5 * time.Second)
		}
		if m, _ := g.nodes["a"].Cluster.State().Member("c"); m.Peer != "c.stale:1" {
			t.Errorf("clients are told %s instead of the advertised name", m.Peer)
		}
	})
}
