package grid

import (
	"errors"
	"slices"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/internal/router"
	"github.com/spacegrid/spacegrid/grid/internal/txqueue"
	"github.com/spacegrid/spacegrid/grid/space"
)

// Contended transactions wait in per-key queues, and commit in batches: see package txqueue. This file presents a Tx to
// that package.

// queuedTx is a Tx as a txqueue.Transaction.
type queuedTx struct{ tx *Tx }

func (q queuedTx) Len() int { return len(q.tx.order) }

func (q queuedTx) Use(i int) txqueue.Use {
	x := q.tx.order[i]
	return txqueue.Use{
		Key: x.key.inQueue(), Version: x.version, Entry: x.entry, Lease: x.lease,
		Looked: x.looked && !x.drawn, Speculative: x.speculative, Acks: x.acks(),
		Written: x.written, Dropped: x.dropped, Present: x.present, KeepsLease: x.keepsLease,
	}
}

func (q queuedTx) Elements(i int) *txqueue.Elements { return q.tx.order[i].elements.freeze() }

func (q queuedTx) Alone() bool {
	tx := q.tx
	// A batch has no room for a port's transaction that is larger than others may be.
	large := len(tx.order) > txqueue.MaxMemberKeys || tx.bytes > MaxTransactionBytes
	return large || tx.verdict != nil || len(tx.queries)+len(tx.imported) > 0 || slices.ContainsFunc(tx.order, func(x *txEntry) bool { return x.acks() || x.job != nil })
}

func (k txnKey) inQueue() txqueue.Key { return txqueue.Key{Space: k.space, Key: k.key} }

// fetchQueued waits for the transaction's turn if the entry has a queue, and reports whether the
// batch's overlay supplied the entry. If versioned is set, it accepts only a committed entry.
func (s *gridSource) fetchQueued(x *txEntry, versioned bool) (known bool, err error) {
	need := txqueue.NeedContent
	switch {
	case s.unversioned:
		need = txqueue.NeedDeadline
	case versioned:
		need = txqueue.NeedVersion
	}
	e, known, err := s.queue.Read(s.tx.ctx, x.key.inQueue(), need)
	if !known {
		return false, s.queueError(err)
	}
	x.found(&e.Entry, e.Present)
	x.inherited, x.speculative = e.Elements, e.Speculative
	if e.ByContent {
		x.content, x.kind = space.Fingerprint(e.Value), e.Kind
	}
	return true, nil
}

// requireVersion aborts a run that needs the version of an entry which it has read speculatively.
func (s *gridSource) requireVersion() error {
	if s.unversioned {
		return nil
	}
	return s.queueError(s.queue.RetryOnCommitted())
}

// send commits the parts of a transaction: in a batch if one of its keys has a queue, otherwise on its own.
// Without writes, the parts only validate its reads.
func (s *gridSource) send(parts []*cluster.TxnPart, writes bool) error {
	if err := checkOutsideCommit(s.tx.ctx, parts); err != nil {
		return err
	}
	err := s.queue.Send(s.tx.ctx, queuedTx{&s.tx}, parts, writes && s.wrote())
	s.needsGuards = s.needsGuards || errors.Is(err, router.ErrNeedsGuards)
	return s.queueError(err)
}

// queueError aborts a run that has read speculatively but needs committed data. It returns other errors as they are.
func (s *gridSource) queueError(err error) error {
	if errors.Is(err, txqueue.ErrNeedsCommitted) {
		return s.tx.markConflict()
	}
	return err
}
