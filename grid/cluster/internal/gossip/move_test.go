package gossip

import (
	"testing"
	"testing/synctest"
	"time"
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
