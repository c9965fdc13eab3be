package capacity

import (
	"context"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/group"
	"github.com/spacegrid/spacegrid/grid/cluster/internal/membership"
	"github.com/spacegrid/spacegrid/grid/internal/codec"
	"github.com/spacegrid/spacegrid/grid/internal/control"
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

// StoreHasArchive reports whether this member's store, whose watermarks are marks, has caught up with
// the partition's archived entries. Once it has, the result stays true, since any store lags briefly.
// Only the apply goroutine may call it.
func StoreHasArchive(c *group.Hosted, marks map[space.PartitionID]space.Seq, doubted bool) bool {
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
	replica   control.Replica
	partition space.PartitionID
}

// AllStoresHaveArchive reports whether the stores of all these replicas have caught up with the
// archived entries. It ignores members that have no store, and members that appear dead, since
// waiting for them would never end.
func (a *Archiver) AllStoresHaveArchive(ctx context.Context, replicas []control.Replica) bool {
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
func (a *Archiver) storeHas(ctx context.Context, r control.Replica, need map[space.PartitionID]space.Seq) bool {
	marks, keeps, err := a.ReportOf(ctx, r.Member)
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

// ReportOf asks a member for its store's watermarks for the group's partitions, and whether it has a
// store at all.
func (a *Archiver) ReportOf(ctx context.Context, m control.MemberID) (marks []space.Watermark, keeps bool, err error) {
	if m == a.member.ID {
		return a.member.report(a.ID), a.member.cfg.Store != nil, nil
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

// report returns the store's watermark for each partition of a group, in partition order.
func (n *Manager) report(g control.GroupID) []space.Watermark {
	h := n.node.Replica(g)
	if h == nil || n.cfg.Store == nil {
		return nil
	}
	marks := n.cfg.Store.Watermarks()
	var out []space.Watermark
	for _, p := range group.SortedPartitions(h.FSM.All()) {
		// The sink id is not needed here, so the field carries the partition id.
		out = append(out, space.Watermark{Sink: space.SinkID(p.ID()), Seq: marks[p.ID()]})
	}
	return out
}

func encodeReport(marks []space.Watermark, keeps bool) []byte {
	e := &codec.Encoder{}
	codec.PutList(e, marks, func(e *codec.Encoder, w *space.Watermark) {
		e.Uint(uint64(w.Sink))
		e.Uint(uint64(w.Seq))
	})
	e.Bool(keeps)
	return e.B
}

// decodeReport decodes a member's store watermarks, and whether it has a store at all.
func decodeReport(b []byte) (marks []space.Watermark, keeps bool, err error) {
	d := &codec.Decoder{B: b}
	marks = codec.List(d, control.MaxPartitions, func(d *codec.Decoder) space.Watermark {
		return space.Watermark{Sink: space.SinkID(d.Uint(control.MaxPartitions - 1)), Seq: space.Seq(d.Uint(codec.NoLimit))}
	})
	keeps = d.Bool()
	return marks, keeps, rpc.Damaged(d.Done())
}

// answerReport serves another member's ReportOf.
func (n *Manager) answerReport(body []byte) ([]byte, error) {
	d := &codec.Decoder{B: body}
	g := control.GroupID(d.Uint(control.GroupLimit))
	if err := d.Done(); err != nil {
		return nil, rpc.Malformed(err)
	}
	return encodeReport(n.report(g), n.cfg.Store != nil), nil
}
