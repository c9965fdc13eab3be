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
	// resolveSoon replaces it while a transaction is about to be overdue. Its keys are then free soon after its
	// lease, also if an attempt fails because a partition moves.
	resolveSoon = 100 * time.Millisecond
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
		pause := resolveEvery
		for i := range n.groups {
			h := n.groups[i].Load()
			if h == nil {
				continue
			}
			soon, err := h.resolve(n.router)
			if err != nil && n.Ctx.Err() == nil {
				h.Log.Debug("transactions left behind are not resolved yet", "err", err)
			}
			if soon {
				pause = resolveSoon
			}
		}
		timer.Reset(wake.OnBeat(pause))
	}
}

// resolve resolves the abandoned transactions of one group, if this member leads it. soon reports whether a
// prepared transaction was overdue, or will be within resolveEvery.
func (h *groupReplica) resolve(r *Router) (soon bool, err error) {
	l := h.serving()
	if l == nil {
		return false, nil
	}
	ctx, cancel := context.WithTimeout(h.Ctx, resolveTime)
	defer cancel()
	left := router.LeftBehind{Lapsed: map[space.PartitionID][]space.LapsedTxn{}, Unsettled: map[space.PartitionID][]space.UnsettledTxn{}}
	due := false
	err = h.Raft.Inspect(ctx, func() {
		for id, p := range h.FSM.All() {
			now := l.Now(id)
			due = due || len(p.Lapsed(now.Add(resolveEvery), 1)) > 0
			if x := p.Lapsed(now, maxResolved); len(x) > 0 {
				left.Lapsed[id] = x
			}
			if x := p.Unsettled(now, maxResolved); len(x) > 0 {
				left.Unsettled[id] = x
			}
		}
	})
	if err != nil {
		return false, err
	}
	return due, router.CoordinatorOf(r).Resolve(ctx, &left)
}
