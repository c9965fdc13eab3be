package cluster

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spacegrid/spacegrid/internal/connect/connector"
)

// hostedRuns records the runs of one connector on all members of a rig.
type hostedRuns struct {
	g       *rig
	removed atomic.Bool
	fail    chan error

	mu      sync.Mutex
	running map[uint64]string // members, by term
	last    uint64
}

func newHostedRuns(g *rig, members ...string) *hostedRuns {
	r := &hostedRuns{g: g, fail: make(chan error), running: map[uint64]string{}}
	r.register(members...)
	return r
}

func (r *hostedRuns) register(members ...string) {
	for _, member := range members {
		host := r.g.nodes[member].Connectors()
		run := func(ctx context.Context, term uint64) (err error) {
			defer host.Handle("test", func(_ context.Context, b []byte) ([]byte, error) { return append(b, member...), nil })()
			r.mu.Lock()
			if term <= r.last {
				r.g.t.Errorf("%s runs with term %d after term %d", member, term, r.last)
			}
			r.last, r.running[term] = term, member
			r.mu.Unlock()
			select {
			case <-ctx.Done():
			case err = <-r.fail:
			}
			r.mu.Lock()
			defer r.mu.Unlock()
			delete(r.running, term)
			return err
		}
		host.Register(func() []connector.Connector {
			if r.removed.Load() {
				return nil
			}
			return []connector.Connector{{Name: "test", Run: run}}
		})
	}
}

// settle waits until exactly one member runs the connector, with a term above the given one.
func (r *hostedRuns) settle(above uint64) (member string, term uint64) {
	r.g.t.Helper()
	r.g.eventually("one member runs the connector", func() bool {
		r.mu.Lock()
		defer r.mu.Unlock()
		member, term = r.running[r.last], r.last
		return len(r.running) == 1 && member != "" && term > above
	})
	return member, term
}

// A connector stays on a healthy host, and moves with a higher term when the host crashes, is cut off,
// is drained or closes. A host that is cut off stops by itself.
func TestAConnectorHasOneHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newRig(t, 3, NodeConfig{Dir: "data"})
		g.start("a", "b", "c")
		g.ready()
		r := newHostedRuns(g, "a", "b", "c")
		host, term := r.settle(0)
		time.Sleep(15 * time.Second)
		if _, later := r.settle(0); later != term {
			t.Errorf("the term of a healthy host went from %d to %d", term, later)
		}
		for name, n := range g.nodes {
			if got, err := n.Connectors().Call(t.Context(), "test", []byte("at ")); string(got) != "at "+host {
				t.Errorf("a request from %s is answered %q, %v", name, got, err)
			}
		}

		g.crash(host)
		crashed := host
		host, term = r.settle(term)
		g.start(crashed)
		r.register(crashed)
		g.ready()

		isolated := host
		g.gossip.Isolate(isolated)
		for name := range g.nodes {
			if name != isolated {
				g.net.Cut(isolated, name)
			}
		}
		host, term = r.settle(term)
		g.gossip.Reconnect(isolated)
		for name := range g.nodes {
			g.net.Heal(isolated, name)
		}
		g.eventually("the member is back", func() bool { return len(g.nodes[isolated].Peers()) == 3 && len(g.nodes[host].Peers()) == 3 })
		if _, later := r.settle(0); later != term {
			t.Errorf("the member that came back took the connector from a healthy host")
		}

		if err := g.nodes[host].DecideOrFail(t.Context(), &DrainMember{Member: MemberID(host), Drain: true}); err != nil {
			t.Fatal(err)
		}
		drained := host
		if host, term = r.settle(term); host == drained {
			t.Errorf("the connector stays on the drained member")
		}
		if err := g.nodes[host].DecideOrFail(t.Context(), &DrainMember{Member: MemberID(drained)}); err != nil {
			t.Fatal(err)
		}
		g.eventually("the cluster is whole", g.whole)

		if err := g.nodes[host].Close(); err != nil {
			t.Fatal(err)
		}
		if a, ok := g.nodes[host].Connectors().Lookup("test"); ok && a.Member == host {
			t.Errorf("the closed member has not released the connector")
		}
		delete(g.nodes, host)
		host, _ = r.settle(term)

		r.removed.Store(true)
		g.eventually("the removed connector is released", func() bool {
			_, ok := g.nodes[host].Connectors().Lookup("test")
			return !ok
		})
	})
}

// Only a member that can run a connector is chosen. Its term grows over a cold start, and passes a
// higher one that the connector has met.
func TestTermsOfConnectorsOnlyGrow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := startWithStores(t, NodeConfig{})
		r := newHostedRuns(g, "b")
		_, term := r.settle(0)
		for _, m := range []string{"a", "b", "c"} {
			g.crash(m)
		}
		time.Sleep(time.Second)
		g.start("a", "b", "c")
		g.ready()
		r.register("c")
		host, term := r.settle(term)
		if host != "c" {
			t.Errorf("the host is %s, which cannot run the connector", host)
		}
		future := term + uint64(time.Hour.Microseconds())
		r.fail <- &connector.SupersededError{Term: future}
		r.settle(future)
	})
}
