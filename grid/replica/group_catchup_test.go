package replica_test

import (
	"strings"
	"sync"
	"testing"
)

// Entries that raft has read for a replica all arrive, though one request has no room for them.
func TestWhatWasReadIsSent(t *testing.T) {
	forEachDurability(t, func(t *testing.T, c *cluster) {
		leader, other := c.found("a"), c.start("b", 1, nil)
		c.join(leader, other)
		const entries = 12
		from := leader.group.Status().Applied + 1
		for range entries {
			c.write("k", strings.Repeat("x", 200<<10))
		}
		if sent, err := leader.group.SendAll(other.id, from); err != nil || sent < entries {
			t.Errorf("%d of %d entries have arrived: %v", sent, entries, err)
		}
	})
}

// A replica that is removed and added again has two senders for a moment. The race detector sees
// it if they share how the learner gives way.
func TestTwoSendToOneLearner(t *testing.T) {
	forEachDurability(t, func(t *testing.T, c *cluster) {
		leader, learner := c.found("a"), c.start("b", 1, nil)
		if err := leader.group.AddLearner(t.Context(), learner.id); err != nil {
			t.Fatal(err)
		}
		const entries = 4
		from := leader.group.Status().Applied + 1
		for range entries {
			c.write("k", strings.Repeat("x", 200<<10))
		}
		c.until("the learner has all", func() bool { return learner.group.Status().Applied == leader.group.Status().Applied })
		var senders sync.WaitGroup
		for range 2 {
			senders.Go(func() {
				if sent, err := leader.group.SendAll(learner.id, from); err != nil || sent < entries {
					t.Errorf("%d of %d entries have arrived: %v", sent, entries, err)
				}
			})
		}
		senders.Wait()
	})
}
