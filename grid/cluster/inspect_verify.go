package cluster

import (
	"context"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/group"
	"github.com/spacegrid/spacegrid/grid/space"
)

// verifyAllTime is the timeout for verifying, on request, all partitions that a member leads.
// Partitions that are left by then are reported as not compared.
const verifyAllTime = 10 * time.Minute

// States of a replica in a listing. A healthy replica has the empty state.
const (
	stateDiffers     = replicasDiffer // the leader found a diverged partition, and no majority says which state is right
	stateQuarantined = "taken out"    // being replaced: it differed from a majority, or its store cannot be read
	stateLoading     = "loading"      // in the group, but still loading its partitions from the member's store
)

// state returns the replica's state for a listing, and the diverged partitions if there are any.
func (h *groupReplica) state() (string, []space.PartitionID) {
	if h.Quarantined.Load() {
		return stateQuarantined, nil
	}
	if h.FSM.Loading.Load() {
		return stateLoading, nil
	}
	if h.serving() != nil {
		if ps := h.verifier.differing(); len(ps) > 0 {
			return stateDiffers, ps
		}
	}
	return "", nil
}

// verifyView is a partition as Inspect("verify") shows it.
type verifyView struct {
	checkView
	// Misplaced counts the entries in the leader's memory whose keys belong to another partition.
	Misplaced int `json:"misplaced,omitempty"`
}

// verifyViews verifies every partition that this member leads and counts its misplaced entries.
func (in inspector) verifyViews(ctx context.Context) ([]verifyView, error) {
	if _, leads := in.n.ControlRaft.Leading(); leads {
		in.n.CompareControl(ctx)
	}
	views := []verifyView{}
	for i := range in.n.groups {
		h := in.n.groups[i].Load()
		if h == nil {
			continue
		}
		for _, p := range group.SortedPartitions(h.FSM.All()) {
			l := h.serving()
			if l == nil {
				break
			}
			one, cancel := context.WithTimeout(ctx, verifyTime)
			view := verifyView{checkView: h.verifier.verify(one, l.Leadership, p.ID())}
			cancel()
			var err error
			if view.Misplaced, err = h.countMisplaced(ctx, p.ID()); err != nil {
				return nil, err
			}
			views = append(views, view)
		}
	}
	slices.SortFunc(views, func(a, b verifyView) int { return int(a.Partition) - int(b.Partition) })
	return views, ctx.Err()
}
