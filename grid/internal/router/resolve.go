package router

import (
	"context"
	"errors"

	"github.com/spacegrid/spacegrid/grid/space"
)

// LeftBehind lists the abandoned transactions of a group, which its leader must resolve.
type LeftBehind struct {
	Lapsed    map[space.PartitionID][]space.LapsedTxn
	Unsettled map[space.PartitionID][]space.UnsettledTxn
}

// Resolve completes transactions that their coordinators have abandoned.
func (t *Coordinator) Resolve(ctx context.Context, left *LeftBehind) error {
	return errors.Join(left.ask(ctx, t.r), left.finish(ctx, t.r))
}

// ask proposes an abort to the home partition of each lapsed transaction, and then applies
// whichever decision the home has recorded.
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

// finish completes, in all participants, the commits that were decided in this group, and marks the
// completed ones as settled.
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
