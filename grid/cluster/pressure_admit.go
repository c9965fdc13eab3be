package cluster

import (
	"github.com/spacegrid/spacegrid/grid/cluster/internal/group"
	"github.com/spacegrid/spacegrid/grid/cluster/internal/growth"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/sys/budget"
)

// checkPressure refuses a command that a voter of the group has no room for. Only the leader decides that, before it
// proposes: a follower applies whatever is committed, so replicas stay equal whatever their limits are.
func (h *groupReplica) checkPressure(home space.PartitionID, c *space.Command) error {
	if !h.n.pressures.active() {
		return nil
	}
	p := h.n.pressures.worst(h.votes)
	switch {
	case p.level() < budget.Full, growth.Of(c.Ops) < growth.Adds:
		return nil
	case p.level() == budget.Full && (growth.Acknowledges(c) || !grows(&h.Group, home, c, 0)):
		return nil
	}
	h.n.monitor.Limits.Refused.Add(1)
	return p.refusal()
}

// checkMergePressure holds back writes to an eventual space. They were acknowledged, and wait in memory until they are
// committed, so that happens only at budget.Critical. Before that, eventualRefusal stops new ones.
func (h *groupReplica) checkMergePressure() error {
	if p := h.n.pressures.worst(h.votes); p.level() == budget.Critical {
		return p.refusal()
	}
	return nil
}

// eventualRefusal returns the error for a write in this process that would grow an eventual space, or nil if there is
// room. Every member has a view of such a space, so all count.
func (n *localNode) eventualRefusal() error {
	p := n.pressures.worst(anyMember)
	if p.level() < budget.Full {
		return nil
	}
	n.monitor.Limits.Refused.Add(1)
	return p.refusal()
}

// shortOfMemory reports whether some member refuses writes for lack of memory.
func (n *localNode) shortOfMemory() bool {
	return n.pressures.worst(anyMember).Memory >= budget.Full
}

func anyMember(MemberID) bool { return true }

// votes reports whether a member is a voter of the group.
func (h *groupReplica) votes(m MemberID) bool {
	g, ok := h.Control.State().Group(h.ID)
	if !ok {
		return false
	}
	r, ok := g.Replica(m)
	return ok && r.Role == Voter
}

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
