package grid

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/access"
)

// lossesBeforeAllKeys is the number of lost conflicts after which a transaction has all the keys locked that it
// has read, and not only those at which it lost.
const lossesBeforeAllKeys = 3

// txQueueState is a transaction's state in the per-key queues: see txKeyQueues. To avoid deadlock, a run
// waits in at most one queue. A retry waits before its first read, in the queue of the keys at which it has
// lost. A first run waits at the first entry that has a queue.
type txQueueState struct {
	txRetryState
	txRunState
}

// txRetryState is what a transaction keeps across its runs.
type txRetryState struct {
	number uint64 // arrival order, and so its age
	who    *access.Who
	// contended has the keys at which it has lost, each with whether it writes the key.
	contended map[txnKey]bool
	// related has the other keys that it has read and written. Their queues are merged with that one.
	related []txnKey
	losses  int
	// staleIn is the last batch that has refused the transaction with errBatchStale.
	staleIn *txBatch
	// patience is how long a batch has to wait for it, if that is more than txRunTimeout.
	patience time.Duration
	// committedOnly disables speculative reads: the transaction waits until those before it have
	// committed. alone also keeps later ones out of its batch.
	committedOnly, alone bool
	// writer means that a run had writes to commit, so a snapshot is of no use.
	writer bool
}

// txRunState is the state of one run.
type txRunState struct {
	batch       *txBatch  // the batch in which it is running, or nil
	admitted    time.Time // to that batch
	likely      []txnKey  // what a port has announced that it will read
	waited      bool      // it has waited in a queue
	speculative bool      // it has read an uncommitted write
	validated   bool      // it came as far as the validation of its reads
	// queued means that the retry will wait in a queue, so it needs no backoff.
	queued bool
}

// newQueueState returns the state of a new transaction.
func (g *Grid) newQueueState(ctx context.Context) txRetryState {
	return txRetryState{number: g.keyQueues.arrivals.Add(1), who: access.From(ctx), committedOnly: g.router.State().Level < space.LevelRows}
}

// endTurn ends the transaction's turn in its batch, if it has one.
func (p *txQueueState) endTurn() {
	p.batch.endTurn()
	p.batch = nil
}

func errQueueTimeout(ctx context.Context) error {
	return fmt.Errorf("%w: the transaction timed out in the queue of a contended key: %w", ErrUnavailable, context.Cause(ctx))
}

// awaitTurn waits in the queue of the contended keys or else of the given ones, once in a run. It returns at
// once if there is no such queue.
func (tx *Tx) awaitTurn(keys ...txnKey) error {
	if tx.queueState.waited {
		return nil
	}
	return tx.awaitAdmission(tx.g.keyQueues.enqueue(tx.ctx, tx.g.router, &tx.queueState, keys...))
}

// awaitAdmission waits for the batch that admits t, if t is not nil.
func (tx *Tx) awaitAdmission(t *txWaiter, err error) error {
	if state := &tx.queueState; t != nil {
		state.batch, err = tx.g.keyQueues.await(tx.ctx, t)
		state.waited, state.admitted = true, time.Now()
		clear(tx.prefetched) // the transactions before it may have changed them
	}
	return err
}

// fetchQueued waits for the transaction's turn if the entry has a queue, and reports whether the
// batch's overlay supplied the entry. If versioned is set, it accepts only a committed entry.
func (tx *Tx) fetchQueued(x *txEntry, versioned bool) (known bool, err error) {
	state := &tx.queueState
	if err := tx.awaitTurn(x.key); err != nil || state.batch == nil {
		return false, err
	}
	e, known := state.batch.get(x.key)
	if known && e.speculative && (versioned || state.committedOnly) {
		if err := tx.awaitCommitted(); err != nil || state.batch == nil {
			return false, err
		}
		e, known = state.batch.get(x.key)
	}
	if !known {
		return false, nil
	}
	if e.speculative && e.present && tx.unversioned {
		if e.Deadline, err = tx.expectedDeadline(x.key.space, &e); err != nil {
			return false, err
		}
	}
	x.found(&e.Entry, e.present)
	x.inherited = e.elements
	if x.speculative = e.speculative; e.speculative && e.present && !state.batch.merges {
		x.content, x.kind = space.Fingerprint(e.Value), e.Kind
	}
	state.speculative = state.speculative || e.speculative
	return true, nil
}

// expectedDeadline estimates when the lease of an uncommitted write will end.
func (tx *Tx) expectedDeadline(id space.ID, e *overlayEntry) (space.Time, error) {
	lease := e.lease
	if def, ok := tx.g.router.State().SpaceByID(id); ok && lease == 0 {
		lease = def.Lease
	}
	if lease <= 0 {
		return e.Deadline, nil
	}
	now, err := tx.g.router.Clock(tx.ctx, tx.g.partitionOf(id, e.Key))
	return now.Add(lease), err
}

// awaitCommitted leaves the current batch if that already has members. It blocks until they have
// their outcomes, and the transaction is first in a later batch. A run that has read from their writes
// is retried instead.
func (tx *Tx) awaitCommitted() error {
	state := &tx.queueState
	if state.speculative {
		return tx.retryOnCommitted()
	}
	// The next batch may begin with an older transaction, which this one has overtaken.
	for state.batch != nil && state.batch.stop() {
		// Requeue before the batch can end, so that no younger transaction overtakes this one.
		t, err := tx.g.keyQueues.requeue(tx.ctx, state.batch.queue, state)
		state.endTurn()
		if err := tx.awaitAdmission(t, err); err != nil {
			return err
		}
	}
	return nil
}

// retryOnCommitted aborts a run that has read speculatively but needs committed data. The retry
// does not speculate.
func (tx *Tx) retryOnCommitted() error {
	tx.queueState.committedOnly, tx.queueState.queued = true, true
	return tx.markConflict()
}

// send commits the parts of a transaction: in a batch if one of its keys has a queue, otherwise on its own.
// Without writes, the parts only validate its reads.
func (tx *Tx) send(parts []*cluster.TxnPart, writes bool) error {
	if err := checkOutsideCommit(tx.ctx, parts); err != nil {
		return err
	}
	state := &tx.queueState
	if writes = writes && tx.wrote(); writes && !state.waited {
		if err := tx.awaitTurn(tx.keysIfQueues()...); err != nil {
			return err
		}
	}
	if state.batch != nil {
		if sent, err := tx.sendInBatch(parts, writes); sent {
			return err
		}
	}
	if state.speculative {
		return tx.retryOnCommitted()
	}
	err := tx.g.router.Transact(tx.ctx, parts)
	if k, met := contendedKey(parts); met && err != nil {
		tx.lostAt(k)
	}
	return err
}

// keysIfQueues returns the keys that the transaction has used, or nil if the handle has no queue.
func (tx *Tx) keysIfQueues() (keys []txnKey) {
	if tx.g.keyQueues.count.Load() > 0 {
		for _, x := range tx.order {
			keys = append(keys, x.key)
		}
	}
	return keys
}

// sendInBatch commits the transaction with its batch. It returns false if the batch has gone on without it.
func (tx *Tx) sendInBatch(parts []*cluster.TxnPart, writes bool) (sent bool, err error) {
	state := &tx.queueState
	alone := state.alone || len(tx.queries) > 0 || slices.ContainsFunc(tx.order, (*txEntry).acks) || len(parts) > 1 && !state.batch.merges
	alone = alone || slices.ContainsFunc(tx.order, func(x *txEntry) bool { return x.job != nil })
	// A batch has no room for a port's transaction that is larger than others may be.
	alone = alone || len(tx.order) > MaxTransactionKeys || tx.bytes > MaxTransactionBytes
	if alone {
		if err := tx.awaitCommitted(); err != nil || state.batch == nil {
			return err != nil, err
		}
	}
	r := state.batch
	m, err := r.add(tx.order, parts, writes, alone)
	switch {
	case errors.Is(err, errBatchSealed):
		if took := time.Since(state.admitted); took > txRunTimeout/2 && took < maxTxPatience {
			state.patience = min(2*max(took, txRunTimeout), maxTxPatience)
		}
		return false, nil
	case errors.Is(err, errBatchFull):
		return true, tx.retryOnCommitted()
	case err != nil:
		// A retry does not pause, and may be admitted to the same batch. If that did not help, it needs a new one.
		if state.staleIn == r {
			r.close()
		}
		state.staleIn = r
		tx.lostAt(tx.order[r.staleIndex(tx.order)].key)
		return true, ErrConflict
	}
	state.endTurn()
	select {
	case <-r.done:
	case <-tx.ctx.Done():
		select {
		case <-r.done:
		default:
			return true, fmt.Errorf("%w: %w", ErrIndeterminate, context.Cause(tx.ctx))
		}
	}
	if state.alone = state.alone || m.alone; m.alone {
		state.committedOnly = true
	}
	state.queued = m.met || errors.Is(m.err, ErrConflict) && len(r.members) > 1
	if m.met && tx.lookup(m.contended) != nil {
		tx.lostAt(m.contended)
	}
	return true, m.err
}

// lostAt makes the retry wait in the queue of a key at which this run has met another writer.
func (tx *Tx) lostAt(k txnKey) {
	state := &tx.queueState
	x := tx.lookup(k)
	locks := tx.g.router.State().Level >= space.LevelSnapshots
	if x == nil || !x.written && !locks {
		return // without locks, a queue does not keep writers away from readers
	}
	if state.contended == nil {
		state.contended = map[txnKey]bool{}
	}
	state.contended[k], state.queued, state.related = x.written, true, nil
	state.losses++
	for _, x := range tx.order {
		switch {
		case !x.looked || !locks:
		case state.losses >= lossesBeforeAllKeys && len(state.contended) < maxQueueKeys:
			state.contended[x.key] = x.written
		case x.written:
			state.related = append(state.related, x.key)
		}
	}
}
