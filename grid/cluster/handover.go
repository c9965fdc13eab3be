package cluster

import (
	"context"
	"fmt"
)

func (n *localNode) HandOver(ctx context.Context, g GroupID) error {
	ctx, cancel := context.WithTimeout(ctx, handOverTime)
	defer cancel()
	if g == ControlGroup {
		if _, leads := n.ControlRaft.Leading(); !leads {
			return &NotLeaderError{Group: g, Leader: MemberID(n.ControlRaft.Status().Leader.Member)}
		}
		return n.awaitStepDown(ctx, g, n.HandOverControl(ctx), func() bool { _, leads := n.ControlRaft.Leading(); return !leads })
	}
	h := n.replicaOf(g)
	if h == nil {
		return &NotLeaderError{Group: g}
	}
	if h.serving() == nil {
		return h.NotLeader()
	}
	return n.awaitStepDown(ctx, g, h.HandOver(ctx), func() bool { return h.serving() == nil })
}

// awaitStepDown waits until this member has observed the end of a transferred leadership, which
// happens slightly after raft reports the transfer.
func (n *localNode) awaitStepDown(ctx context.Context, g GroupID, taken bool, ended func() bool) error {
	for taken {
		changed := n.Roles.Changed()
		if ended() {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			taken = false
		}
	}
	return fmt.Errorf("%w: no other member could lead group %d", ErrUnavailable, g)
}
