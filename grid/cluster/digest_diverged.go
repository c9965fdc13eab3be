package cluster

import (
	"context"
	"slices"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/group"
	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/replica"
	"github.com/spacegrid/spacegrid/grid/space"
)

// A divergence without a majority needs an operator, so it must stay visible when the
// leader that found it is gone. From space.LevelAtomic on the leader records it in the
// control state. It is cleared only by a comparison that every voter has answered: a
// silent one may be the one that differs.

// differing returns the group's partitions whose replicas are known to differ, by the
// control state or by a comparison of this leader.
func (c *replicaVerifier) differing() []space.PartitionID {
	ps := append(c.foundDiffering(), control.Diverged(c.Control.State())...)
	ps = slices.DeleteFunc(ps, func(p space.PartitionID) bool { return c.FSM.Partition(p) == nil })
	slices.Sort(ps)
	return slices.Compact(ps)
}

// recordDivergence brings the control state in line with this leader's verdict on a
// partition, if it has one. After a failure reviewDiverged tries again.
func (c *replicaVerifier) recordDivergence(ctx context.Context, p space.PartitionID) {
	s := c.Control.State()
	differs, known := c.verdict(p)
	if !known || s.Level < space.LevelAtomic || differs == slices.Contains(control.Diverged(s), p) {
		return
	}
	if err := c.member.DecideOrFail(ctx, &control.SetDiverged{Partition: p, Diverged: differs}); err != nil && c.Ctx.Err() == nil {
		c.Log.Warn("the result of a comparison of replicas is not recorded yet", "partition", p, "differ", differs, "err", err)
	}
}

// reviewDiverged compares diverged partitions again when other replicas can answer than
// last time. An operator who has replaced one need not wait a round to see the effect.
func (c *replicaVerifier) reviewDiverged(ctx context.Context, l *group.Leadership) {
	voters, reason := c.comparable()
	voters = slices.DeleteFunc(voters, func(id replica.ServerID) bool { return id != c.Self && !c.member.SeemsAlive(MemberID(id.Member)) })
	for _, p := range c.differing() {
		switch {
		case c.singleVoter():
			c.setVerdict(p, false) // no replica is left to differ from
		case reason == "" && !c.comparedAmong(p, voters):
			c.verify(ctx, l, p)
			continue
		}
		c.recordDivergence(ctx, p)
	}
}
