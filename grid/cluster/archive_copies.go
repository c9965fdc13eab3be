package cluster

import (
	"context"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/codec"
	"github.com/spacegrid/spacegrid/grid/cluster/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
)

// Of an archived entry there are as many copies as there are stores that have it. So a
// replica whose store is still being filled counts for less than it seems: raft knows of
// the log alone, which is there in seconds. Until its store has what is archived its member
// is not ready, and no other replica leaves the group for it.

// archiveSeq returns up to which change a store must have come to have every archived
// entry of a partition, 0 if there is none. Only the goroutine that applies may call it.
func (c *hostedPartition) archiveSeq() (least space.Seq) {
	for _, def := range c.Definitions() {
		if c.ArchivedCount(def.ID) > 0 {
			least = max(least, c.ArchivedAt(def.ID))
		}
	}
	return least
}

// storeHasArchive reports whether this member's store, which stands at these marks, has had what is
// archived of a partition. Once it has, it may fall behind for a moment like any other. Only
// the goroutine that applies may call it.
func (c *hostedPartition) storeHasArchive(marks map[space.PartitionID]space.Seq, doubted bool) bool {
	if c.storeBacked.Load() && !doubted { // what the group began with is in the store
		c.archiveStored.Store(true)
	}
	if c.archiveStored.Load() {
		return true
	}
	least := c.archiveSeq()
	if least > 0 && marks[c.ID()] >= least {
		c.archiveStored.Store(true)
	}
	return marks[c.ID()] >= least
}

// replicaPartition is a replica's store that has had what is archived of a partition.
type replicaPartition struct {
	replica   Replica
	partition space.PartitionID
}

// allStoresHaveArchive reports whether the stores of all these replicas have had what is archived, as
// far as their members keep one and seem to be alive: for one that is gone nobody can wait.
func (a *archiver) allStoresHaveArchive(ctx context.Context, replicas []Replica) bool {
	need := map[space.PartitionID]space.Seq{}
	err := a.group.Inspect(ctx, func() {
		for id, p := range a.fsm.all() {
			least := p.archiveSeq()
			if p.Level() >= space.LevelManaged { // the folder of who leaves may be deleted
				for _, w := range p.Status().Watermarks {
					if w.Sink == space.StoreSink {
						least = max(least, w.Seq)
					}
				}
			}
			if least > 0 {
				need[id] = least
			}
		}
	})
	if err != nil {
		return false
	}
	for _, r := range replicas {
		if len(need) > 0 && a.member.seemsAlive(r.Member) && !a.storeHas(ctx, r, need) {
			return false
		}
	}
	return true
}

// storeHas asks a member for its store. What that has had once it need not have again: it may
// always be a little behind.
func (a *archiver) storeHas(ctx context.Context, r Replica, need map[space.PartitionID]space.Seq) bool {
	marks, keeps, err := a.reportOf(ctx, r.Member)
	if err != nil {
		return false
	}
	for _, w := range marks {
		if p := space.PartitionID(w.Sink); w.Seq >= need[p] {
			a.stocked[replicaPartition{r, p}] = struct{}{}
		}
	}
	for p := range need {
		if _, has := a.stocked[replicaPartition{r, p}]; keeps && !has {
			return false
		}
	}
	return true
}

// reportOf asks a member how far its store has come with the partitions of the group, and
// whether it keeps one.
func (a *archiver) reportOf(ctx context.Context, m MemberID) (marks []space.Watermark, keeps bool, err error) {
	if m == a.name {
		return a.member.report(a.id), a.hasStore, nil
	}
	ctx, cancel := context.WithTimeout(ctx, memberCallTime)
	defer cancel()
	e := &codec.Encoder{}
	e.Uint(uint64(a.id))
	b, err := a.member.call(ctx, m, rpc.CallReport, e.B)
	if err != nil {
		return nil, false, err
	}
	return decodeReport(b)
}
