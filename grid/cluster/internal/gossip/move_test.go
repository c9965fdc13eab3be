package gossip

import (
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/memberlist"
)

// startAt starts a run of a member on a host of the virtual network.
func (c *clique) startAt(host string, meta Meta, seeds ...string) *Gossip {
	c.t.Helper()
	g, err := StartGossip(GossipConfig{Meta: meta, Cluster: "test", Transport: c.net.Transport(host), Seeds: seeds})
	if err != nil {
		c.t.Fatal(err)
	}
	c.members[string(meta.Member)] = g
	return g
}

// knownEverywhere reports whether all members see g alive at its address, with its current description.
func (c *clique) knownEverywhere(g *Gossip, want Meta) bool {
	seen := 0
	for _, witness := range c.members {
		for _, p := range witness.Members() {
			if p.Meta == want && p.Gossip == g.self && p.Status != Dead {
				seen++
			}
		}
	}
	return seen == len(c.members)
}

// logViewsOnFailure logs what each member knows of the others. The library draws its own random numbers, so a failed run
// cannot be repeated.
func (c *clique) logViewsOnFailure() {
	if !c.t.Failed() {
		return
	}
	for name, g := range c.members {
		g.mu.Lock()
		c.t.Logf("%s at %s has the peers %+v, and the twins %+v", name, g.self, g.mu.peers, g.mu.twins)
		g.mu.Unlock()
	}
}

// Two members that are killed and swap their addresses are followed before the failure detector could
// notice, and their later announcements are heard. A new incarnation is followed after it has noticed.
func TestRestartedMembersAreFollowed(t *testing.T) {
	for name, test := range map[string]struct {
		incarnation, boot uint64
		limit             time.Duration
	}{"later boot": {1, 1, 1200 * time.Millisecond}, "new incarnation": {2, 0, time.Minute}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newClique(t)
				defer c.close()
				defer c.logViewsOnFailure()
				seed := c.startAt("a", metaOf("a")).self.String()
				b, d := metaOf("b"), metaOf("d")
				c.startAt("b", b, seed)
				c.startAt("d", d, seed)
				for range 3 { // the next run starts with a lower sequence number than this one has reached
					b.StateVersion++
					if err := c.members["b"].UpdateMeta(b); err != nil {
						t.Fatal(err)
					}
					within(t, time.Minute, "b is known", func() bool { return c.knownEverywhere(c.members["b"], b) })
				}
				c.members["b"].Close()
				c.members["d"].Close()
				b.Incarnation, b.Boot, d.Incarnation, d.Boot = test.incarnation, test.boot, test.incarnation, test.boot
				movedB, movedD := c.startAt("d", b, seed), c.startAt("b", d, seed)
				within(t, test.limit, "both are known at their new addresses", func() bool {
					return c.knownEverywhere(movedB, b) && c.knownEverywhere(movedD, d)
				})
				b.Flags = FlagDraining
				if err := movedB.UpdateMeta(b); err != nil {
					t.Fatal(err)
				}
				within(t, time.Second, "news of b is heard", func() bool { return c.knownEverywhere(movedB, b) })
				if twins := Twins(c.members["a"]); len(twins) > 0 {
					t.Errorf("restarts are taken for twins: %v", twins)
				}
			})
		})
	}
}

// echoFirst makes the library handle an echo of this member after it has numbered the member's first record, and
// before it has stored it.
type echoFirst struct {
	*delegate
	heard chan struct{}
	once  sync.Once
}

// NodeMeta is called just before the record is numbered.
func (e *echoFirst) NodeMeta(limit int) []byte {
	<-e.heard
	return e.delegate.NodeMeta(limit)
}

// NotifyAlive is called under the lock that storing needs. Virtual time does not pass while somebody waits for a lock,
// so it yields instead of sleeping.
func (e *echoFirst) NotifyAlive(n *memberlist.Node) error {
	if n.Name == string(e.cfg.Meta.Member) {
		e.once.Do(func() {
			close(e.heard)
			for range 10_000 {
				runtime.Gosched()
			}
		})
	}
	return e.delegate.NotifyAlive(n)
}

// A member that hears of its earlier run while it starts keeps its own address and description. That happens if it
// has taken over the address of another member, to which the news of the earlier run is still being sent.
func TestAnEarlyEchoIsNotAdopted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newClique(t)
		defer c.close()
		seed, b := c.startAt("a", metaOf("a")).self.String(), metaOf("b")
		c.startAt("b", b, seed)
		c.startAt("d", metaOf("d"), seed)
		c.everybodySees(time.Minute, map[string]string{"a": "b:alive d:alive", "b": "a:alive d:alive"})

		// The address of d gets a new transport, at which the news of b waits.
		c.members["d"].Close()
		delete(c.members, "d")
		transport := c.net.Transport("d")
		b.StateVersion++
		if err := c.members["b"].UpdateMeta(b); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		c.members["b"].Close()

		b.Boot++
		cfg := GossipConfig{Meta: b, Cluster: "test", Transport: transport, Seeds: []string{seed}}
		moved, err := startGossip(cfg, func(conf *memberlist.Config) (*memberlist.Memberlist, error) {
			e := &echoFirst{delegate: conf.Delegate.(*delegate), heard: make(chan struct{})}
			conf.Delegate, conf.Alive = e, e
			return memberlist.Create(conf)
		})
		if err != nil {
			t.Fatal(err)
		}
		c.members["b"] = moved
		if got := moved.self.String(); got != transport.Addr() {
			t.Fatalf("it takes %s for its address, and listens at %s", got, transport.Addr())
		}
		within(t, time.Minute, "b is known at its new address", func() bool { return c.knownEverywhere(moved, b) })
	})
}

// A process that runs on a copy of a member's directory has a later boot, but does not displace that
// member while it answers.
func TestACopyDoesNotDisplaceARunningMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newClique(t)
		defer c.close()
		seed := c.startAt("a", metaOf("a")).self.String()
		first := c.startAt("b", metaOf("b"), seed)
		c.everybodySees(2*time.Second, map[string]string{"a": "b:alive", "b": "a:alive"})
		later := metaOf("b")
		later.Boot++
		second := c.startAt("elsewhere", later, seed)
		defer second.Close()
		c.members["b"] = first
		time.Sleep(2 * conflictGrace)
		if !c.knownEverywhere(first, metaOf("b")) || Twins(c.members["a"])["b"] != second.self.String() {
			t.Errorf("a sees %+v, and the twins %v", c.members["a"].Members(), Twins(c.members["a"]))
		}
	})
}
