package replica_test

import (
	"strings"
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

// A replica that is removed and added again briefly has two senders. They must not share a
// pace.Job.
func TestSendersToALearnerShareNoJob(t *testing.T) {
	forEachDurability(t, func(t *testing.T, c *cluster) {
		leader, other := c.found("a"), c.start("b", 1, nil)
		if !leader.group.TwoSenders(other.id) {
			t.Error("two senders have no job each")
		}
	})
}
