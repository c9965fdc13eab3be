package grid

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/access"
)

// txQueueState is what a transaction of Transact has to do with lines: see txKeyQueues. It stands in one at
// most, that of the first entry it reads which has one, so that no two wait for each other.
type txQueueState struct {
	number uint64 // by its coming, the same in all runs; 0: it stands in no line
	// committedOnly says that it waits until those before it are through, instead of running over what they leave.
	committedOnly bool

	batch       *txBatch // in which it is its turn; nil: in none
	waited      bool     // in this run
	speculative bool     // it has seen what is not committed yet
	// queued says that it was beaten at an entry which has a line: it need not pause before the next run.
	queued bool
}

// newQueueState returns that of a transaction which has just come. Those of a closed grid's users take none:
// they would see what others have read, by other rights.
func (g *Grid) newQueueState(ctx context.Context) txQueueState {
	if access.From(ctx) != nil {
		return txQueueState{}
	}
	return txQueueState{number: g.keyQueues.arrivals.Add(1), committedOnly: g.router.State().Level < space.LevelRows}
}

// next returns the place for the next run.
func (p *txQueueState) next() txQueueState {
	return txQueueState{number: p.number, committedOnly: p.committedOnly}
}

// endTurn ends its turn, if it has one.
func (p *txQueueState) endTurn() {
	p.batch.endTurn()
	p.batch = nil
}

func errQueueTimeout(ctx context.Context) error {
	return fmt.Errorf("%w: the transaction has waited in line until its time was up: %w", ErrUnavailable, context.Cause(ctx))
}

// fetchQueued waits for the transaction's turn if an entry has a line, and reports whether its row
// knows the entry. With versioned it is one that is committed.
func (tx *Tx) fetchQueued(x *txEntry, versioned bool) (known bool, err error) {
	if x.fetched = true; tx.queueState.number != 0 && !tx.queueState.waited {
		tx.queueState.batch, err = tx.g.keyQueues.enqueueAndWait(tx.ctx, x.key, tx.queueState.number)
		tx.queueState.waited = tx.queueState.batch != nil
	}
	if tx.queueState.batch == nil {
		return false, err
	}
	e, known := tx.queueState.batch.get(x.key)
	if known && e.speculative && (versioned || tx.queueState.committedOnly) {
		return false, tx.awaitCommitted()
	}
	if known {
		x.found(&e.Entry, e.present)
		if x.speculative = e.speculative; e.speculative && e.present {
			x.content, x.kind = space.Fingerprint(e.Value), e.Kind
		}
		tx.queueState.speculative = tx.queueState.speculative || e.speculative
	}
	return known, nil
}

// awaitCommitted ends the transaction's row before it. If there are others in it, it returns when they are
// through, and it is the first of the next one.
func (tx *Tx) awaitCommitted() error {
	r := tx.queueState.batch
	if r == nil || !r.stop() {
		return nil
	}
	// It is in line again before the row can end, so that nobody gets in front of it.
	q, t, err := tx.g.keyQueues.enqueue(tx.ctx, r.queue.key, tx.queueState.number)
	tx.queueState.endTurn()
	if t != nil {
		tx.queueState.batch, err = tx.g.keyQueues.await(tx.ctx, q, t)
	}
	return err
}

// retryOnCommitted gives the run up: it has seen what is not committed yet, and needs what is.
func (tx *Tx) retryOnCommitted() error {
	tx.queueState.committedOnly, tx.queueState.queued = true, true
	return tx.markConflict()
}

// send commits the parts of a transaction: in its row if it has a turn and may, and else by itself.
func (tx *Tx) send(parts []*cluster.TxnPart) error {
	if err := checkOutsideCommit(tx.ctx, parts); err != nil {
		return err
	}
	r := tx.queueState.batch
	if r != nil && len(parts) == 1 && parts[0].Partition == r.queue.partition && len(tx.queries) == 0 && !slices.ContainsFunc(tx.order, (*txEntry).acks) {
		if c := r.add(parts[0].Ops); c != nil {
			tx.queueState.endTurn()
			return tx.awaitBatch(r, c)
		}
	}
	if tx.queueState.speculative {
		return tx.retryOnCommitted()
	}
	if err := tx.awaitCommitted(); err != nil {
		return err
	}
	if r = tx.queueState.batch; r != nil {
		x := tx.lookup(r.queue.key)
		r.closeAfter(x != nil && x.written)
	}
	err := tx.g.router.Transact(tx.ctx, parts)
	if len(parts) == 1 && errors.Is(err, ErrConflict) {
		tx.queueOnConflict(parts[0].Partition, parts[0].Ops, parts[0].Results)
	}
	return err
}

// awaitBatch returns what has become of the transaction's command in a row.
func (tx *Tx) awaitBatch(r *txBatch, c *cluster.Call) error {
	select {
	case <-r.done:
	case <-tx.ctx.Done():
		select {
		case <-r.done:
		default:
			return fmt.Errorf("%w: %w", ErrIndeterminate, context.Cause(tx.ctx))
		}
	}
	if c.Err != nil {
		return c.Err
	}
	err := c.Reply.Err()
	if errors.Is(err, ErrConflict) {
		tx.queueState.queued = true
		tx.queueOnConflict(c.Partition, c.Ops, c.Reply.Results)
	}
	return err
}

// queueOnConflict opens a line for the entry at which a command has failed, if the transaction wanted to change it.
func (tx *Tx) queueOnConflict(p space.PartitionID, ops []space.Op, results []space.Result) {
	at := slices.IndexFunc(results, func(r space.Result) bool { return r.Code == space.CodeConflict })
	if at < 0 || at >= len(ops) || tx.queueState.number == 0 {
		return
	}
	key := txnKey{ops[at].Space, string(ops[at].Key)}
	if x := tx.lookup(key); x != nil && x.written {
		tx.g.keyQueues.open(tx.g.router, key, p)
		tx.queueState.queued = x.fetched // what a search finds may be another entry next time
	}
}
