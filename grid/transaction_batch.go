package grid

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/internal/keylock"
	"github.com/spacegrid/spacegrid/grid/space"
)

const (
	// maxTxBatch limits the transactions in a batch, and maxTxBatchBytes their keys and values.
	maxTxBatch      = 1024
	maxTxBatchBytes = 1 << 20
	// maxTxBatchOps is the number of operations for one partition at which a batch is full. The largest
	// transaction then still fits into the command.
	maxTxBatchOps = space.MaxOps - 2*MaxTransactionKeys - 2
	// The deadlines in a batch may differ by 1/deadlineSlack of the remaining time. The batch uses the
	// earliest, so that no command outlives its caller's deadline.
	deadlineSlack = 8
)

// txBatch is a batch of transactions from one queue. They run one at a time, each on its caller's
// goroutine, and commit as a single transaction: see mergedCommit.
//
// writeOverlay holds the entries that the batch has read and its uncommitted writes. Each
// transaction reads through it, so it runs speculatively on the results of those before it.
//
// Below space.LevelSnapshots a batch has only single-partition transactions. Each is a command of its
// own, which validates speculative reads by content.
type txBatch struct {
	queue     *txKeyQueue
	merges    bool          // the grid is at space.LevelSnapshots
	turnEnded chan struct{} // signals that the admitted transaction is done; capacity 1
	done      chan struct{} // closed when the members have their outcomes
	// The goroutine that serves the queue owns deadline, and passed, the number of waiters that it has passed over.
	deadline time.Time
	passed   int

	mu           sync.Mutex
	sealed       bool // the fields below are frozen
	closing      bool // admit no more transactions
	writeOverlay map[txnKey]overlayEntry
	members      []*txMember
	ops          map[space.PartitionID]int // an upper bound on the operations of the commit
	bytes        int
}

// overlayEntry is an entry as a batch has read or written it.
type overlayEntry struct {
	space.Entry
	present     bool
	speculative bool          // an uncommitted write of the batch, without a version yet
	versionOnly bool          // it cannot be read from the overlay
	lease       time.Duration // of a speculative entry whose Deadline is not known yet; otherwise Forever
	users       int           // members that have read or written it
	elements    *elementState // of a speculative structure
}

// txMember is a transaction in a batch. The fields after parts are valid once the batch is done.
type txMember struct {
	parts []*cluster.TxnPart

	err error
	// contended is the key at which the commit met another writer, if met is set.
	contended txnKey
	met       bool
	// alone means that the commit was refused, perhaps because of this member, which must try by itself.
	alone bool
}

func newTxBatch(q *txKeyQueue, merges bool) *txBatch {
	return &txBatch{
		queue: q, merges: merges, turnEnded: make(chan struct{}, 1), done: make(chan struct{}),
		writeOverlay: map[txnKey]overlayEntry{}, ops: map[space.PartitionID]int{},
	}
}

// admit reports whether a transaction with the given deadline may join the batch, and if so lowers
// the batch's deadline to it where needed.
func (r *txBatch) admit(end time.Time) bool {
	if !r.deadline.IsZero() && end.Sub(r.deadline).Abs() > time.Until(r.deadline)/deadlineSlack {
		return false
	}
	if r.deadline.IsZero() || end.Before(r.deadline) {
		r.deadline = end
	}
	return true
}

// endTurn lets the queue admit the next transaction. It does nothing on a nil batch.
func (r *txBatch) endTurn() {
	if r != nil {
		r.turnEnded <- struct{}{}
	}
}

func (r *txBatch) full() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.closing || len(r.members) >= maxTxBatch || r.bytes >= maxTxBatchBytes
}

// get looks an entry up in the overlay.
func (r *txBatch) get(k txnKey) (e overlayEntry, known bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	e, known = r.writeOverlay[k]
	return e, known && !r.sealed && !e.versionOnly
}

// read caches a stored entry in the overlay.
func (r *txBatch) read(k txnKey, e *space.Entry, present bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if _, known := r.writeOverlay[k]; !known && !r.sealed {
		r.writeOverlay[k] = overlayEntry{Entry: *e, present: present, lease: Forever}
	}
}

// stop closes the batch to further transactions if it has members, and reports whether it did.
func (r *txBatch) stop() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.sealed || len(r.members) == 0 {
		return false
	}
	r.closing = true
	return true
}

// close closes the batch to further transactions. It does nothing on a nil batch.
func (r *txBatch) close() {
	if r != nil {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.closing = true
	}
}

// Reasons why txBatch.add turns a transaction down.
var (
	errBatchSealed = errors.New("grid: the batch has gone on without the transaction")
	errBatchStale  = errors.New("grid: the batch has another state of an entry")
	errBatchFull   = errors.New("grid: the batch has no room for the partitions of the transaction")
)

// add makes a transaction a member, and applies its writes to the overlay, if it has any. entries are the
// keys that it has used. last closes the batch behind it.
func (r *txBatch) add(entries []*txEntry, parts []*cluster.TxnPart, writes, last bool) (*txMember, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case r.sealed:
		return nil, errBatchSealed
	case slices.ContainsFunc(entries, r.staleLocked):
		return nil, errBatchStale
	case len(r.members) > 0 && len(r.ops)+len(parts) > MaxTransactionPartitions:
		r.closing = true
		return nil, errBatchFull
	}
	for _, p := range parts {
		for i := range p.Ops {
			o := &p.Ops[i]
			o.Value = bytes.Clone(o.Value) // the caller may time out and reuse the slice
			r.bytes += len(o.Key) + len(o.Value)
		}
		r.ops[p.Partition] += len(p.Ops) + 1
		last = last || r.ops[p.Partition] >= maxTxBatchOps
	}
	for _, x := range entries {
		r.useLocked(x, writes)
	}
	m := &txMember{parts: parts}
	r.members, r.closing = append(r.members, m), r.closing || last
	return m, nil
}

// staleLocked reports whether an entry was read from a partition, but the batch has written it or has read
// another version. That happens to what a transaction reads before its turn.
func (r *txBatch) staleLocked(x *txEntry) bool {
	e, known := r.writeOverlay[x.key]
	return known && x.looked && !x.speculative && !x.acks() && (e.speculative || e.Version != x.version)
}

// staleIndex returns the first of the entries because of which add has returned errBatchStale.
func (r *txBatch) staleIndex(entries []*txEntry) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.IndexFunc(entries, r.staleLocked)
}

// useLocked records in the overlay what a new member has read or written.
func (r *txBatch) useLocked(x *txEntry, writes bool) {
	e, known := r.writeOverlay[x.key]
	switch {
	case x.written && writes:
		lease := x.lease
		if x.keepsLease || !x.present {
			lease = Forever
		}
		if x.keepsLease && e.speculative {
			lease = e.lease
		}
		entry := space.Entry{Key: x.entry.Key, Value: bytes.Clone(x.entry.Value), Kind: x.entry.Kind, Deadline: x.entry.Deadline}
		e = overlayEntry{Entry: entry, present: x.present, speculative: true, lease: lease, users: e.users, elements: x.elements.freeze()}
	case known:
	case x.looked && (x.written || x.dropped):
		// Its value is that of a write which is not committed. The version is all that later members need.
		e = overlayEntry{Entry: space.Entry{Version: x.version}, versionOnly: true}
	case x.looked:
		entry := space.Entry{Key: x.entry.Key, Value: x.entry.Value, Kind: x.entry.Kind, Version: x.version, Deadline: x.entry.Deadline}
		e = overlayEntry{Entry: entry, present: x.present, lease: Forever}
	default:
		return
	}
	e.users++
	r.writeOverlay[x.key] = e
}

// txBatchResult summarizes a committed batch for the throttle.
type txBatchResult struct {
	calls      int
	wrote      bool // a transaction tried to write a key of the queue
	conflicted bool // it lost a conflict with a writer outside the batch
}

// seal closes the batch, and freezes its members and its overlay.
func (r *txBatch) seal() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.sealed = true
}

// commit sends a sealed batch and sets the outcomes of its members. It returns the parts that took effect.
func (r *txBatch) commit(ctx context.Context, to routes) (committed []*cluster.TxnPart) {
	if len(r.members) == 0 {
		return nil
	}
	ctx, cancel := context.WithDeadline(ctx, r.deadline)
	defer cancel()
	if !r.merges && len(r.members) > 1 {
		r.commitApart(ctx, to)
		return nil
	}
	committed, suspect := commitTogether(ctx, to, r.members)
	if suspect > 0 {
		// The members before the refused one do not depend on it. The failed commit has used up the ID.
		commitTogether(keylock.WithOwner(ctx, space.TxnID{}), to, r.members[:suspect])
	}
	return committed
}

// commitTogether commits members as one transaction, and sets their outcomes. It returns the parts that took
// effect. If the writes of one of several members are refused, it returns that member's index, and otherwise -1.
func commitTogether(ctx context.Context, to routes, members []*txMember) (committed []*cluster.TxnPart, suspect int) {
	parts, merged := members[0].parts, newMergedCommit()
	if len(members) > 1 {
		for i, m := range members {
			merged.add(i, m.parts)
		}
		parts = merged.build()
	}
	err := to.Transact(ctx, parts)
	contended, met := contendedKey(parts)
	// A refusal is about the writes of one member, and is no answer for the others.
	refused := len(members) > 1 && err != nil && (!isContention(err) || outOfMemory(err)) && !errors.Is(err, ErrIndeterminate) && !errors.Is(err, ErrUnavailable)
	suspect = -1
	if p, at := failedOp(parts); refused && p != nil {
		suspect = merged.writer(p.Partition, at)
	}
	for i, m := range members {
		if m.err, m.contended, m.met, m.alone = err, contended, met, refused && (suspect < 0 || suspect == i); refused {
			m.err = ErrConflict
		}
	}
	if err != nil {
		return nil, suspect
	}
	return parts, -1
}

// commitApart sends a command for each member, in order.
func (r *txBatch) commitApart(ctx context.Context, to routes) {
	calls := make([]*cluster.Call, len(r.members))
	for i, m := range r.members {
		calls[i] = &cluster.Call{Partition: m.parts[0].Partition, Ops: m.parts[0].Ops, Once: true}
	}
	to.Do(ctx, calls)
	for i, m := range r.members {
		if m.err = calls[i].Err; m.err == nil {
			m.err, m.parts[0].Results = calls[i].Reply.Err(), calls[i].Reply.Results
			m.contended, m.met = contendedKey(m.parts)
		}
	}
}
