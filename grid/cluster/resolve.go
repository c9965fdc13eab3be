package cluster

import (
	"context"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/router"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/sys/wake"
)

const (
	// resolveEvery is how often a member checks for transactions whose coordinator is overdue.
	resolveEvery = 500 * time.Millisecond
	// resolveTime is the timeout of one attempt to resolve them.
	resolveTime = 5 * time.Second
	// maxResolved limits the transactions per partition in one attempt.
	maxResolved = 256
)

// resolve is the recovery loop of two-phase commit. Until the member is closed, it completes the
// transactions that coordinators have abandoned in the partitions that this member leads. Failures
// are retried in the next round.
func (n *localNode) resolve() {
	timer := time.NewTimer(resolveEvery)
	defer timer.Stop()
	for {
		select {
		case <-n.Ctx.Done():
			return
		case <-timer.C:
		}
		for i := range n.groups {
			if h := n.groups[i].Load(); h != nil {
				if err := h.resolve(n.router); err != nil && n.Ctx.Err() == nil {
					h.Log.Debug("transactions left behind are not resolved yet", "err", err)
				}
			}
		}
		timer.Reset(wake.OnBeat(resolveEvery))
	}
}

// resolve resolves the abandoned transactions of one group, if this member leads it.
func (h *groupReplica) resolve(r *Router) error {
	l := h.serving()
	if l == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(h.Ctx, resolveTime)
	defer cancel()
	left := router.LeftBehind{Lapsed: map[space.PartitionID][]space.LapsedTxn{}, Unsettled: map[space.PartitionID][]space.UnsettledTxn{}}
	err := h.Raft.Inspect(ctx, func() {
		for id, p := range h.FSM.All() {
			now := l.Now(id)
			if x := p.Lapsed(now, maxResolved); len(x) > 0 {
				left.Lapsed[id] = x
			}
			if x := p.Unsettled(now, maxResolved); len(x) > 0 {
				left.Unsettled[id] = x
			}
		}
	})
	if err != nil {
		return err
	}
	return router.CoordinatorOf(r).Resolve(ctx, &left)
}
