package cluster

import (
	"context"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/group"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/service/snapshot"
)

// completeObservation completes the observation of a read. before was made before the read, and now is no later.
func completeObservation(c *group.Hosted, before space.Observation, get *Get, found *Found, now time.Time) {
	after := c.Observe(get.Key)
	found.Observation = snapshot.Observation{
		Valid: true, Locked: before.Locked || after.Locked, Since: found.Entry.Version, Seq: before.Seq, Quiet: c.Commits.Quiet(after.Commits, now),
	}
	if found.Code != space.OK {
		found.Observation.Since = after.Removed
	}
}

// readObserved is read for a Get that asks for an observation.
func (h *groupReplica) readObserved(ctx context.Context, l *leadership, get *Get, found *Found, now time.Time) error {
	p := h.FSM.Partition(get.Partition)
	if p == nil {
		return &NotLeaderError{Group: h.ID}
	}
	before := p.Observe(get.Key)
	err := h.read(ctx, l, get, found)
	if h.FSM.Partition(get.Partition) == p {
		completeObservation(p, before, get, found, now)
	}
	return err
}
