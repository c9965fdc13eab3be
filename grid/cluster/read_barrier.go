package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
)

// A read barrier keeps a linearizable read from missing a part of a transaction that another reply has already shown.
// Readers take no lock, so there are two ways in which a part can be missing:
//
//   - A command is still installing its writes, here or in another partition of the group. The read yields until that is complete.
//   - A transaction across partitions has committed in its home, and is only prepared here. The leader makes the
//     read wait for the outcome, and the fast paths leave such a read to the leader.
//
// A transaction is prepared everywhere before it is visible anywhere. So a read waits only for those that were
// prepared when it arrived, and later ones cannot starve it.

const (
	// keyBarrierTime limits the wait of a request of reads by key, which may be of several callers. Those that get no
	// answer retry, each by itself. A search has a request of its own, and waits for searchBarrierTime.
	keyBarrierTime    = 100 * time.Millisecond
	searchBarrierTime = TxnTime
	// barrierPoll is how soon a waiting read notices an outcome that no request has brought, or a change of leader.
	barrierPoll = 20 * time.Millisecond
)

var errUndecided = fmt.Errorf("%w: the read waits for the outcome of a transaction", ErrOverloaded)

// blockedRead is a read in one partition that may have to wait.
type blockedRead struct {
	index     int // in its request
	partition space.PartitionID
	space     space.ID
	key       []byte        // nil for a search
	filter    *space.Filter // of a search
	writers   []space.TxnID // that it still waits for; nil before the first look
}

// awaitKeys is the barrier for reads by key. It returns the leading gets that may be answered, at least one. A get
// that reports locks to its caller does not wait for them, and neither does a further page of a structure.
func (h *groupReplica) awaitKeys(ctx context.Context, gets []Get) ([]Get, error) {
	var blocked []blockedRead
	for i := range gets {
		get := &gets[i]
		if p := h.FSM.Partition(get.Partition); len(get.Key) > 0 && (p == nil || p.MayBePrepared(get.Key)) && !needsLeader(get) {
			blocked = append(blocked, blockedRead{index: i, partition: get.Partition, space: get.Space, key: get.Key})
		}
	}
	blocked, err := h.awaitOutcomes(ctx, blocked, keyBarrierTime)
	if errors.Is(err, errUndecided) && blocked[0].index > 0 {
		return gets[:blocked[0].index], nil
	}
	return gets, err
}

// awaitMatches is the barrier for a search or a count.
func (h *groupReplica) awaitMatches(ctx context.Context, partitions []space.PartitionID, id space.ID, template, predicate []byte) error {
	var blocked []blockedRead
	for _, partition := range partitions {
		if p := h.FSM.Partition(partition); p == nil || p.MayBePrepared(nil) {
			blocked = append(blocked, blockedRead{partition: partition, space: id})
		}
	}
	if len(blocked) == 0 {
		return nil
	}
	filter, err := h.n.Cluster.State().NewFilter(id, template, predicate)
	if err != nil {
		return err
	}
	for i := range blocked {
		blocked[i].filter = &filter
	}
	_, err = h.awaitOutcomes(ctx, blocked, searchBarrierTime)
	return err
}

// awaitOutcomes blocks until the transactions that are in the way of the reads now have finished. After limit it
// returns the reads that still wait, and errUndecided.
func (h *groupReplica) awaitOutcomes(ctx context.Context, blocked []blockedRead, limit time.Duration) ([]blockedRead, error) {
	if len(blocked) == 0 {
		return nil, nil
	}
	for deadline := time.Now().Add(limit); ; {
		finished, hosted := h.locks.finished.Changed(), false
		if err := h.Inspect(ctx, func() { hosted = h.updateWriters(blocked) }); err != nil {
			return nil, err
		}
		if !hosted || h.serving() == nil {
			return nil, &NotLeaderError{Group: h.ID}
		}
		if blocked = slices.DeleteFunc(blocked, func(r blockedRead) bool { return len(r.writers) == 0 }); len(blocked) == 0 {
			return nil, nil
		}
		if !time.Now().Before(deadline) {
			return blocked, errUndecided
		}
		select {
		case <-finished:
		case <-time.After(barrierPoll):
		case <-ctx.Done():
			return blocked, errUndecided
		}
	}
}

// updateWriters finds the transactions that the reads wait for, and later drops those that have finished. It returns
// false if a partition has left the group. No command may be applied meanwhile.
func (h *groupReplica) updateWriters(blocked []blockedRead) bool {
	for i := range blocked {
		r := &blocked[i]
		p := h.FSM.Partition(r.partition)
		switch {
		case p == nil:
			return false
		case r.writers == nil:
			r.writers = p.PreparedWriters(r.space, r.key, r.filter)
		default:
			r.writers = slices.DeleteFunc(r.writers, func(id space.TxnID) bool { return !p.IsPrepared(id) })
		}
	}
	return true
}
