package router

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
)

// From space.LevelGroups on, the participants of two-phase commit are groups. The home's group is the last agent, so its
// parts are one command and take no locks. Each other group gets one request for each phase, which concurrent
// transactions share: see requestBatcher. Its partitions keep their own records, since they move one by one.

// decideInGroup prepares the parts in other groups than the home's, and then commits the rest together with the
// decision. It returns the participants that are left to finish.
func (t *Coordinator) decideInGroup(ctx context.Context, ref TxnRef, parts []*TxnPart) (prepared TxnRef, err error) {
	own, others := t.r.splitByHomeGroup(parts)
	if len(others) == 0 { // their one-phase commit has failed
		return t.decideLast(ctx, ref, parts)
	}
	defer t.observe(time.Now())
	prepared = ref.of(others)
	if err := t.prepare(ctx, ref, others, t.prepareLease()); err != nil {
		return ref.mayBePrepared(others), err
	}
	first, settled := t.decision(&prepared)
	c := onePhaseCall(first, own)
	c.in = ref.Histories[0]
	t.r.Do(ctx, []*Call{c})
	err = Failure(c)
	if err != nil {
		t.settleSoon(ref.Home, settled...) // the command may not have reached the partition
	}
	switch {
	case errors.Is(err, rpc.ErrIndeterminate):
		return prepared, err
	case errors.Is(err, ErrBegunAnew):
		return prepared, fmt.Errorf("%w: %w", rpc.ErrUnavailable, err)
	}
	if done, err := onePhaseResult(c, own); done {
		return prepared, err
	}
	// A partition of the home's group is moving, or the command is too large.
	return t.decideAfter(ctx, ref, ref.of(parts[1:]), own[1:], parts[0])
}

// splitByHomeGroup returns the parts that can be in one command with the first, and the others.
func (r *Router) splitByHomeGroup(parts []*TxnPart) (own, others []*TxnPart) {
	table := r.State().Table
	for i, p := range parts {
		if i == 0 || len(p.Ops) > 0 && len(parts[0].Ops) > 0 && table[p.Partition] == table[parts[0].Partition] {
			own = append(own, p)
		} else {
			others = append(others, p)
		}
	}
	return own, others
}

// decision returns the first operation of the command that commits a transaction with prepared participants. It also
// settles earlier transactions of the same home, which it returns.
func (t *Coordinator) decision(prepared *TxnRef) (first space.Op, settled []space.TxnID) {
	settled = t.unsettled.take(prepared.Home)
	return space.Op{
		Code: space.OpPrepare, Flags: space.FlagCommit | space.FlagConfirm, Txn: prepared.ID, Home: prepared.Home, Target: uint64(prepared.Until),
		Value: space.AppendSettled(space.AppendPartitions(nil, prepared.Partitions), settled),
	}, settled
}
