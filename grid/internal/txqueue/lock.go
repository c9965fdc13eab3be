package txqueue

import (
	"context"
	"maps"
	"slices"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/router"
	"github.com/spacegrid/spacegrid/grid/space"
)

// batchLocks are the advisory locks that a batch holds on the keys of its queue: see package keylock. They
// make other clients, handlers and plain writes take turns with the queue. A batch that did not get
// them runs anyway, since its commit validates everything.
type batchLocks struct {
	to    Router
	owner space.TxnID
	// groups has one locked partition of each group.
	groups map[control.GroupID]space.PartitionID
	// writesMatch says that one of them is an exclusive predicate lock.
	writesMatch bool
}

// acquire locks keys, and puts their entries into the overlay of a batch. A key maps to whether its lock is
// exclusive. The groups are locked one after the other in ascending order, which rules out deadlocks. With
// barrier, each leader first waits for the writes that are in flight.
func (l *batchLocks) acquire(ctx context.Context, r *txBatch, keys map[Key]bool, barrier bool) {
	ctx, cancel := context.WithTimeout(ctx, router.TxnTime)
	defer cancel()
	first := space.Op{Code: space.OpLock, Txn: l.owner}
	if barrier {
		first.Flags = space.FlagConfirm
	}
	state := l.to.State()
	table := state.Table
	byPartition, byGroup := map[space.PartitionID]*router.Call{}, map[control.GroupID][]*router.Call{}
	add := func(p space.PartitionID, op space.Op) {
		if byPartition[p] == nil {
			byPartition[p] = &router.Call{Partition: p, Ops: []space.Op{first}, Once: true}
			byGroup[table[p]] = append(byGroup[table[p]], byPartition[p])
		}
		byPartition[p].Ops = append(byPartition[p].Ops, op)
	}
	for k, exclusive := range keys {
		op := space.Op{Code: space.OpCheck, Space: k.Space, Key: []byte(k.Key)}
		if exclusive {
			op.Code = space.OpRead
		}
		if !k.isSearch() {
			add(state.PartitionOf(op.Space, op.Key), op)
			continue
		}
		l.writesMatch = l.writesMatch || exclusive
		for _, g := range slices.Compact(slices.Sorted(slices.Values(table))) {
			add(space.PartitionID(slices.Index(table, g)), op)
		}
	}
	l.groups = make(map[control.GroupID]space.PartitionID, len(byGroup))
	for _, g := range slices.Sorted(maps.Keys(byGroup)) {
		l.groups[g] = byGroup[g][0].Partition
		l.to.Do(ctx, byGroup[g])
		for _, c := range byGroup[g] {
			cacheLocked(r, c)
		}
	}
}

// cacheLocked puts the entries that a lock request has returned into the overlay of a batch.
func cacheLocked(r *txBatch, c *router.Call) {
	if c.Err != nil || len(c.Reply.Results) != len(c.Ops) {
		return
	}
	for i := 1; i < len(c.Ops); i++ {
		switch result := &c.Reply.Results[i]; {
		case result.Code == space.OK && len(result.Entries) == 1:
			r.read(keyOfOp(&c.Ops[i]), &result.Entries[0], true)
		case result.Code == space.CodeNotFound:
			r.read(keyOfOp(&c.Ops[i]), &space.Entry{}, false)
		}
	}
}

// release gives up the locks that a commit has not released. A leader does that by itself when it has
// installed writes of the owner. If a release is lost, the lock expires.
func (l *batchLocks) release(ctx context.Context, committed []*router.TxnPart) {
	table := l.to.State().Table
	if slices.ContainsFunc(committed, hasWrites) {
		for _, p := range committed {
			delete(l.groups, table[p.Partition])
		}
	}
	var calls []*router.Call
	for _, p := range l.groups {
		calls = append(calls, &router.Call{Partition: p, Ops: []space.Op{{Code: space.OpLock, Txn: l.owner}}, Once: true})
	}
	if len(calls) > 0 {
		ctx, cancel := context.WithTimeout(ctx, RunTimeout)
		defer cancel()
		l.to.Do(ctx, calls)
	}
}
