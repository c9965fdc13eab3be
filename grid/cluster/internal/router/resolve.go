package router

import (
	"context"
	"errors"

	"github.com/spacegrid/spacegrid/grid/space"
)

// LeftBehind are the transactions of a group that need their leader.
type LeftBehind struct {
	Lapsed    map[space.PartitionID][]space.LapsedTxn
	Unsettled map[space.PartitionID][]space.UnsettledTxn
}

// Resolve finishes transactions in place of the coordinators that have left them behind.
func (t *Coordinator) Resolve(ctx context.Context, left *LeftBehind) error {
	return errors.Join(left.ask(ctx, t.r), left.finish(ctx, t.r))
}

// ask proposes to the homes of prepared transactions to abort them, and does what
// then stands.
func (left *LeftBehind) ask(ctx context.Context, r *Router) error {
	var asks, finishes []*Call
	var at []space.PartitionID
	for p, lapsed := range left.Lapsed {
		for _, x := range lapsed {
			at = append(at, p)
			asks = append(asks, &Call{Partition: x.Home, Ops: []space.Op{{Code: space.OpDecide, Txn: x.Txn, Target: uint64(x.Until)}}})
		}
	}
	if len(asks) == 0 {
		return nil
	}
	r.Do(ctx, asks)
	var failed error
	for i, c := range asks {
		if err := Failure(c); err != nil {
			failed = errors.Join(failed, err)
			continue
		}
		o := space.Op{Code: space.OpFinish, Txn: c.Ops[0].Txn}
		if c.Reply.Results[0].Count == 1 {
			o.Flags = space.FlagCommit
		}
		finishes = append(finishes, &Call{Partition: at[i], Ops: []space.Op{o}})
	}
	r.Do(ctx, finishes)
	return errors.Join(failed, unfinished(finishes))
}

// finish makes the participants of commits that were decided here finish, and
// notes those that have.
func (left *LeftBehind) finish(ctx context.Context, r *Router) error {
	var failed error
	for home, open := range left.Unsettled {
		for _, x := range open {
			if err := r.txns.Finish(ctx, TxnRef{ID: x.Txn, Partitions: x.Participants}, true); err != nil {
				failed = errors.Join(failed, err)
				continue
			}
			c := &Call{Partition: home, Ops: []space.Op{{
				Code: space.OpDecide, Flags: space.FlagSettled, Txn: x.Txn, Lease: OutcomeStays,
			}}}
			r.Do(ctx, []*Call{c})
			failed = errors.Join(failed, Failure(c))
		}
	}
	return failed
}
