package cluster

import (
	"context"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/pace"
)

// checkPlacement rejects operations on keys of other partitions. It runs at admission, not in
// Apply, so it needs no level and old logs replay as they did.
//
// Older releases could store an entry in the wrong partition. Such an entry may still be read and
// removed where it is.
func checkPlacement(p *hostedPartition, count int, ops []space.Op) error {
	for i := range ops {
		o := &ops[i]
		err := o.CheckPartition(p.ID(), count)
		if err == nil {
			continue
		}
		if o.Code != space.OpRead && o.Code != space.OpTake {
			return err
		}
		if _, code := p.Get(o.Space, o.Key); code != space.OK && code != space.CodeArchived {
			return err
		}
	}
	return nil
}

// rejectMisdirected turns "not found" into CodeInvalid for keys that were looked up in the wrong
// partition, where absence proves nothing. Hits cost no hash.
func rejectMisdirected(gets []Get, found []Found, count int) {
	for i := range found {
		if found[i].Code == space.CodeNotFound && space.PartitionOf(gets[i].Key, count) != gets[i].Partition {
			found[i].Code = space.CodeInvalid
		}
	}
}

// misplacedStep is how many keys countMisplaced hashes before it yields to requests.
const misplacedStep = 4096

// countMisplaced counts the entries in memory whose keys belong to another partition. It scans
// a snapshot, so writes go on meanwhile.
func (h *groupReplica) countMisplaced(ctx context.Context, id space.PartitionID) (int, error) {
	var img *space.Image
	err := h.inspect(ctx, func() {
		if p := h.fsm.partition(id); p != nil {
			img = p.Image()
		}
	})
	if err != nil || img == nil { // the replica is closing, or the partition has moved
		return 0, ctx.Err()
	}
	count, job := len(h.n.control.State().Table), pace.Begin(digestPatience)
	seen, misplaced := 0, 0
	for _, def := range img.Definitions() {
		img.Scan(def.ID, func(e space.Entry) bool {
			if space.PartitionOf(e.Key, count) != id {
				misplaced++
			}
			if seen++; seen%misplacedStep != 0 {
				return true
			}
			job.Step()
			return ctx.Err() == nil
		})
	}
	return misplaced, ctx.Err()
}
