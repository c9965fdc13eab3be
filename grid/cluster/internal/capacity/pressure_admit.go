package capacity

import (
	"context"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/group"
	"github.com/spacegrid/spacegrid/grid/cluster/internal/growth"
	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
	"github.com/spacegrid/spacegrid/internal/sys/budget"
)

const (
	// cachePatience is for how long after a member has run short of memory writes to caches wait, instead of being refused.
	// A full cache does not grow, so the cause is usually a store or a snapshot that is behind, and ends once writes pause.
	cachePatience = 5 * time.Second
	// cachePause is the time between the checks of such a write.
	cachePause = 10 * time.Millisecond
)

// Admit refuses a command that a voter of the group has no room for. One that writes only to caches may first wait for
// room, until the given time or the end of ctx.
func (n *Manager) Admit(ctx context.Context, h *group.Group, home space.PartitionID, c *space.Command, until time.Time) error {
	for n.Short() {
		p := n.worstVoter(h)
		switch {
		case p.level() < budget.Full, growth.Of(c.Ops) < growth.Adds:
			return nil
		case p.level() == budget.Full && (drains(h, home, c) || !grows(h, home, c, 0)):
			return nil
		}
		passing := p.Disk < budget.Full && time.Since(p.since) < cachePatience && time.Now().Before(until)
		if !passing || !n.Evictor.onlyCaches(c.Ops) || !backoff.Pause(ctx, cachePause) {
			n.cfg.Monitor.Limits.Refused.Add(1)
			return p.refusal()
		}
	}
	return nil
}

// AdmitMerge holds back writes to an eventual space. They were acknowledged, and wait in memory until they are
// committed, so that happens only at budget.Critical. Before that, EventualRefusal stops new ones.
func (n *Manager) AdmitMerge(h *group.Group) error {
	if p := n.worstVoter(h); p.level() == budget.Critical {
		return p.refusal()
	}
	return nil
}

// Short reports whether some member may be short of memory or disk. If not, Admit refuses nothing.
func (n *Manager) Short() bool { return n.pressures.active() }

// worstVoter returns the highest pressure among the voters of a group.
func (n *Manager) worstVoter(h *group.Group) pressure {
	return n.pressures.worst(func(m control.MemberID) bool {
		g, ok := n.Cluster.State().Group(h.ID)
		if !ok {
			return false
		}
		r, ok := g.Replica(m)
		return ok && r.Role == control.Voter
	})
}

// EventualRefusal returns the error for a write in this process that would grow an eventual space, or nil if there is
// room. Every member has a view of such a space, so all count.
func (n *Manager) EventualRefusal() error {
	p := n.pressures.worst(anyMember)
	if p.level() < budget.Full {
		return nil
	}
	n.cfg.Monitor.Limits.Refused.Add(1)
	return p.refusal()
}

// shortOfMemory reports whether some member refuses writes for lack of memory.
func (n *Manager) shortOfMemory() bool {
	return n.pressures.worst(anyMember).Memory >= budget.Full
}

func anyMember(control.MemberID) bool { return true }

// grows reports whether a command would add more bytes than it removes, in one space or with id 0 in all. The entries
// that it reads may not be in the log yet, which can only change the estimate: nothing of them is returned.
func grows(h *group.Group, home space.PartitionID, c *space.Command, id space.ID) bool {
	estimate := growth.Estimate{Independent: c.Independent}
	for partition, part := range group.PartsOf(home, c) {
		p := h.FSM.Partition(partition)
		if p == nil {
			return true
		}
		for i := range part.Ops {
			if id == 0 || part.Ops[i].Space == id {
				estimate.Add(p.Partition, &part.Ops[i])
			}
		}
	}
	return estimate.Grows()
}

// drains reports whether a command takes work from a queue together with its other operations, as a worker does that
// pops a job and writes a lock, or that ends a claim and commits its result.
func drains(h *group.Group, home space.PartitionID, c *space.Command) bool {
	if c.Independent {
		return false
	}
	for partition, part := range group.PartsOf(home, c) {
		p := h.FSM.Partition(partition)
		for i := 0; p != nil && i < len(part.Ops); i++ {
			if growth.Drains(p.Partition, &part.Ops[i]) {
				return true
			}
		}
	}
	return false
}
