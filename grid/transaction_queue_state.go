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

// txQueueState is a transaction's state in the per-key queues: see txKeyQueues. To avoid deadlock,
// a run joins at most one queue: that of the first entry it reads that has one.
type txQueueState struct {
	number uint64 // arrival order, kept across retries; 0: it never queues
	// committedOnly disables speculative reads: the transaction waits until those before it have
	// committed.
	committedOnly bool

	batch       *txBatch // the batch in which it is running, or nil
	waited      bool     // it has waited in a queue during this run
	speculative bool     // it has read an uncommitted write
	// queued means that the run lost a conflict on an entry with a queue, so the retry needs no
	// backoff.
	queued bool
}

// newQueueState returns the state of a new transaction. Transactions of a secured grid's users
// never queue, because they would see entries that were read with another user's rights.
func (g *Grid) newQueueState(ctx context.Context) txQueueState {
	if access.From(ctx) != nil {
		return txQueueState{}
	}
	return txQueueState{number: g.keyQueues.arrivals.Add(1), committedOnly: g.router.State().Level < space.LevelRows}
}

// next returns the state for the next attempt.
func (p *txQueueState) next() txQueueState {
	return txQueueState{number: p.number, committedOnly: p.committedOnly}
}

// endTurn ends the transaction's turn in its batch, if it has one.
func (p *txQueueState) endTurn() {
	p.batch.endTurn()
	p.batch = nil
}

func errQueueTimeout(ctx context.Context) error {
	return fmt.Errorf("%w: the transaction timed out in the queue of a contended key: %w", ErrUnavailable, context.Cause(ctx))
}

// fetchQueued waits for the transaction's turn if the entry has a queue, and reports whether the
// batch's overlay supplied the entry. If versioned is set, it accepts only a committed entry.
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

// awaitCommitted leaves the current batch if that already has commands. It blocks until they have
// been sent and answered, and the transaction is first in the next batch.
func (tx *Tx) awaitCommitted() error {
	r := tx.queueState.batch
	if r == nil || !r.stop() {
		return nil
	}
	// Requeue before the batch can end, so that no other transaction overtakes this one.
	q, t, err := tx.g.keyQueues.enqueue(tx.ctx, r.queue.key, tx.queueState.number)
	tx.queueState.endTurn()
	if t != nil {
		tx.queueState.batch, err = tx.g.keyQueues.await(tx.ctx, q, t)
	}
	return err
}

// retryOnCommitted aborts a run that has read speculatively but needs committed data. The retry
// does not speculate.
func (tx *Tx) retryOnCommitted() error {
	tx.queueState.committedOnly, tx.queueState.queued = true, true
	return tx.markConflict()
}

// send commits the parts of a transaction: in its batch if it has one and is eligible, otherwise on
// its own.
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

// awaitBatch waits for the outcome of the transaction's command in a batch.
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

// queueOnConflict opens a queue for the entry on which a command conflicted, if the transaction
// writes that entry.
func (tx *Tx) queueOnConflict(p space.PartitionID, ops []space.Op, results []space.Result) {
	at := slices.IndexFunc(results, func(r space.Result) bool { return r.Code == space.CodeConflict })
	if at < 0 || at >= len(ops) || tx.queueState.number == 0 {
		return
	}
	key := txnKey{ops[at].Space, string(ops[at].Key)}
	if x := tx.lookup(key); x != nil && x.written {
		tx.g.keyQueues.open(tx.g.router, key, p)
		tx.queueState.queued = x.fetched // a search may find a different entry next time
	}
}
