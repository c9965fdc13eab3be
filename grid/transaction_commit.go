package grid

import (
	"maps"
	"slices"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/private"
	"github.com/spacegrid/spacegrid/internal/service/hosting"
)

// commit validates the read set and, if writes is set, applies the buffered writes.
func (s *gridSource) commit(writes bool) error {
	s.validated = true
	parts, home := s.parts(writes)
	// Even a single read is validated: the entry may be in the last partition to finish another
	// transaction, whose writes are already visible elsewhere.
	if len(parts) == 0 {
		return nil
	}
	if writes && len(parts) > 1 && slices.ContainsFunc(s.tx.order, (*txEntry).acks) {
		if err := s.g.needLevel(s.tx.ctx, space.LevelExact, "an ack in a transaction over several partitions"); err != nil {
			return err
		}
	}
	list := make([]*cluster.TxnPart, 0, len(parts))
	if home >= 0 {
		list = append(list, parts[space.PartitionID(home)])
		delete(parts, space.PartitionID(home))
	}
	for _, p := range slices.Sorted(maps.Keys(parts)) {
		list = append(list, parts[p])
	}
	return s.send(list, writes)
}

// parts returns the operations of the commit by partition, and the partition of
// the first write, -1 if there is none.
func (s *gridSource) parts(writes bool) (parts map[space.PartitionID]*cluster.TxnPart, home int) {
	if writes && s.steps != nil {
		return s.partsOfSteps()
	}
	parts, home = map[space.PartitionID]*cluster.TxnPart{}, -1
	label, sizes := hosting.OptionsOf(s.tx.ctx).Labeler, map[space.PartitionID]int{}
	s.countOps(sizes, writes)
	add := func(p space.PartitionID, op space.Op) {
		if label != nil && opWrites(op) {
			op.Label = label(op.Space, op.Key)
		}
		part := parts[p]
		if part == nil {
			part = &cluster.TxnPart{Partition: p, Ops: make([]space.Op, 0, sizes[p])}
			parts[p] = part
		}
		part.Ops = append(part.Ops, op)
	}
	for i := range s.tx.queries {
		add(s.tx.queries[i].partition, s.tx.queries[i].check())
	}
	for i := range s.tx.imported {
		if o := &s.tx.imported[i]; writes || !opWrites(*o) {
			if add(o.Home, *o); home < 0 && opWrites(*o) {
				home = int(o.Home)
			}
		}
	}
	if v := s.tx.verdict; writes && v != nil {
		add(v.approval.Fence.Partition, v.approval.Fence.Check())
	}
	ops := make([]space.Op, 0, 2)
	placed := s.tx.completePlaces()
	for _, x := range s.tx.order {
		p := x.partition
		ops = x.appendWrite(x.appendCheck(ops[:0], writes), writes)
		x.setPlace(ops, placed)
		for _, op := range ops {
			add(p, op)
			if home < 0 && op.Code != space.OpCheck && op.Code != space.OpCheckValue {
				home = int(p)
			}
		}
	}
	if o := s.response; writes && o != nil { // it cannot be prepared, so its partition decides
		add(o.Home, *o)
		home = int(o.Home)
	}
	return parts, home
}

// countOps estimates the operations of the commit in each partition. They are large, so growing their slices is costly.
func (s *gridSource) countOps(sizes map[space.PartitionID]int, writes bool) {
	for _, x := range s.tx.order {
		if x.looked {
			sizes[x.partition]++
		}
		if x.written && writes {
			sizes[x.partition]++
		}
	}
	if s.response != nil && writes {
		sizes[s.response.Home]++
	}
}

// check returns the operation that fails if the search has new matches.
func (q *txQuery) check() space.Op {
	op := space.Op{Code: space.OpCheckMatch, Home: q.partition, Space: q.space, Template: q.template, Predicate: q.condition, Value: q.bound, Match: q.seq}
	if q.hidden {
		op.Target = 1
	}
	if c := q.count; c.partitions > 0 {
		private.Space.CountCheck(&op, c.partitions, c.index, c.matches)
	}
	return op
}

// acks reports whether the transaction acknowledges a claim on the entry.
func (x *txEntry) acks() bool { return x.token != Token{} }

// appendCheck appends the entry's read check or, if writes is set, the ack of its claim.
func (x *txEntry) appendCheck(ops []space.Op, writes bool) []space.Op {
	switch {
	case x.acks() && writes:
		ops = append(ops, space.Op{Code: space.OpAck, Space: x.key.space, Token: x.token, Target: x.mark})
	case x.job != nil && x.job.searched && !x.acks():
		ops = append(ops, space.Op{Code: space.OpCheck, Space: x.key.space, Key: x.entry.Key, Match: x.job.version, Target: uint64(space.JobDelayed)})
	case x.content != nil && !x.acks():
		ops = append(ops, space.Op{Code: space.OpCheckValue, Space: x.key.space, Key: x.entry.Key, Kind: x.kind, Value: x.content})
	case x.looked && !x.acks():
		ops = append(ops, space.Op{Code: space.OpCheck, Space: x.key.space, Key: x.entry.Key, Match: x.version})
		if x.drawn {
			private.Space.MarkDrawn(&ops[len(ops)-1])
		}
		if x.torn { // the entry and its elements were two reads, and a refusal after only one is valid at any version
			ops = append(ops, ops[len(ops)-1])
		}
	}
	return ops
}

// appendWrite appends the entry's write or removal, if writes is set.
func (x *txEntry) appendWrite(ops []space.Op, writes bool) []space.Op {
	op := space.Op{Code: space.OpTake, Space: x.key.space, Key: x.entry.Key, Target: x.mark}
	switch {
	case !writes, !x.written:
		return ops
	case x.job != nil:
		return x.appendJobWrite(ops)
	case !x.present && !x.stored:
		return ops
	case x.elements != nil:
		return x.elements.appendOps(ops, x)
	case x.present:
		op.Code, op.Value, op.Kind, op.Lease = space.OpWrite, x.entry.Value, x.entry.Kind, x.lease
		if x.keepsLease {
			op.Flags = space.FlagKeepLease
		}
	case !x.deleted && !x.storedStructure:
		op.Flags = space.FlagReturn
	}
	return append(ops, op)
}
