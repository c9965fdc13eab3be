package cluster

import (
	"context"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
)

// verifyAllTime bounds the comparison of all partitions that a member leads, when
// somebody asks for it. What is left then is told as not compared.
const verifyAllTime = 10 * time.Minute

// States of a replica in a listing; empty is what all should be.
const (
	stateDiffers     = replicasDiffer // of some partition, as the leader has found; nobody knows which is right
	stateQuarantined = "taken out"    // this replica differed from a majority, or its store cannot be read, and is being replaced
	stateLoading     = "loading"      // it takes part, and still reads what it holds from its member's store
)

// state tells what is not as it should be with the states of a group's replicas,
// and of which partitions.
func (h *groupReplica) state() (string, []space.PartitionID) {
	if h.quarantined.Load() {
		return stateQuarantined, nil
	}
	if h.fsm.loading.Load() {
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

// verifyViews compares the replicas of all partitions that this member leads, now, and counts
// their misplaced entries.
func (in inspector) verifyViews(ctx context.Context) ([]verifyView, error) {
	if _, leads := in.n.cgroup.Leading(); leads {
		in.n.compareControl(ctx)
	}
	views := []verifyView{}
	for i := range in.n.groups {
		h := in.n.groups[i].Load()
		if h == nil {
			continue
		}
		for _, p := range sortedPartitions(h.fsm.all()) {
			l := h.serving()
			if l == nil {
				break
			}
			one, cancel := context.WithTimeout(ctx, verifyTime)
			view := verifyView{checkView: h.verifier.verify(one, l, p.ID())}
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
