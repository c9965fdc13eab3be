package cluster

import (
	"context"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/group"
	"github.com/spacegrid/spacegrid/grid/cluster/internal/membership"
	"github.com/spacegrid/spacegrid/grid/internal/codec"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
)

// An archived entry has only as many copies as there are stores that hold it. Raft tracks only the
// log, which a new replica has within seconds, so a replica whose store is still filling adds less
// redundancy than it appears to. Until its store holds the archived entries, its member is not ready
// and the replica that it replaces stays in the group.

// archiveSeq returns the change that a store must have reached to hold every archived entry of the
// partition, or 0 if nothing is archived. Only the apply goroutine may call it.
func archiveSeq(c *group.Hosted) (least space.Seq) {
	if !c.Archives() {
		return 0
	}
	for _, id := range c.SpaceIDs() {
		if c.ArchivedCount(id) > 0 {
			least = max(least, c.ArchivedAt(id))
		}
	}
	return least
}

// storeHasArchive reports whether this member's store, whose watermarks are marks, has caught up with
// the partition's archived entries. Once it has, the result stays true, since any store lags briefly.
// Only the apply goroutine may call it.
func storeHasArchive(c *group.Hosted, marks map[space.PartitionID]space.Seq, doubted bool) bool {
	if c.StoreBacked.Load() && !doubted { // the partition was loaded from this store
		c.ArchiveStored.Store(true)
	}
	if c.ArchiveStored.Load() {
		return true
	}
	least := archiveSeq(c)
	if least > 0 && marks[c.ID()] >= least {
		c.ArchiveStored.Store(true)
	}
	return marks[c.ID()] >= least
}

// replicaPartition identifies one partition in the store of one replica.
type replicaPartition struct {
	replica   Replica
	partition space.PartitionID
}

// allStoresHaveArchive reports whether the stores of all these replicas have caught up with the
// archived entries. It ignores members that have no store, and members that appear dead, since
// waiting for them would never end.
func (a *archiver) allStoresHaveArchive(ctx context.Context, replicas []Replica) bool {
	need := map[space.PartitionID]space.Seq{}
	err := a.Raft.Inspect(ctx, func() {
		for id, p := range a.FSM.All() {
			least := archiveSeq(p)
			if p.Level() >= space.LevelManaged { // a leaving member's directory may be deleted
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
		if len(need) > 0 && a.member.SeemsAlive(r.Member) && !a.storeHas(ctx, r, need) {
			return false
		}
	}
	return true
}

// storeHas reports whether a replica's store has reached the changes in need. A partition counts for
// good once it has caught up, because a store may always lag a little.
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

// reportOf asks a member for its store's watermarks for the group's partitions, and whether it has a
// store at all.
func (a *archiver) reportOf(ctx context.Context, m MemberID) (marks []space.Watermark, keeps bool, err error) {
	if m == a.name {
		return a.member.report(a.ID), a.hasStore, nil
	}
	ctx, cancel := context.WithTimeout(ctx, membership.CallTime)
	defer cancel()
	e := &codec.Encoder{}
	e.Uint(uint64(a.ID))
	b, err := a.member.Call(ctx, m, rpc.CallReport, e.B)
	if err != nil {
		return nil, false, err
	}
	return decodeReport(b)
}
