package txqueue

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/keylock"
	"github.com/spacegrid/spacegrid/grid/internal/router"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
)

const (
	// maxTxBatch limits the transactions in a batch, and maxTxBatchBytes their keys and values.
	maxTxBatch      = 1024
	maxTxBatchBytes = 1 << 20
	// maxTxBatchOps is the number of operations for one partition at which a batch is full. The largest
	// transaction then still fits into the command.
	maxTxBatchOps = space.MaxOps - 2*MaxMemberKeys - 2
	// The deadlines in a batch may differ by 1/deadlineSlack of the remaining time, or by maxOverrun if that is more. In a
	// surge the oldest waiters have little time left, and would otherwise each take a commit for themselves.
	deadlineSlack = 8
	// maxOverrun is how long a commit may go on for the other members after one's deadline. That one is told that its
	// outcome is unknown. It is well below the time for which the identity of a call outlives its deadline.
	maxOverrun = time.Second
)

// txBatch is a batch of transactions from one queue. They run one at a time, each on its caller's
// goroutine, and commit as a single transaction: see MergedCommit.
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
	// The goroutine that serves the queue owns the range of the deadlines, and passed, the number of waiters that it has passed over.
	earliest, latest time.Time
	passed           int

	mu           sync.Mutex
	sealed       bool // the fields below are frozen
	closing      bool // admit no more transactions
	writeOverlay map[Key]Entry
	members      []*txMember
	ops          map[space.PartitionID]int // an upper bound on the operations of the commit
	bytes        int
	responding   control.GroupID // of the calls among the members, or 0: only one group decides the commit
}

// txMember is a transaction in a batch. The fields after parts are valid once the batch is done.
type txMember struct {
	parts []*router.TxnPart

	err error
	// contended is the key at which the commit met another writer, if met is set.
	contended Key
	met       bool
	// alone means that the commit was refused, perhaps because of this member, which must try by itself.
	alone bool
}

func newTxBatch(q *txKeyQueue, merges bool) *txBatch {
	return &txBatch{
		queue: q, merges: merges, turnEnded: make(chan struct{}, 1), done: make(chan struct{}),
		writeOverlay: map[Key]Entry{}, ops: map[space.PartitionID]int{},
	}
}

// admit reports whether a transaction with the given deadline may join the batch, and if so records it.
func (r *txBatch) admit(end time.Time) bool {
	switch {
	case r.earliest.IsZero():
		r.earliest, r.latest = end, end
	case end.Sub(r.earliest).Abs() > max(time.Until(r.earliest)/deadlineSlack, maxOverrun):
		return false
	case end.Before(r.earliest):
		r.earliest = end
	case end.After(r.latest):
		r.latest = end
	}
	return true
}

// deadline returns when the batch gives up its commit.
func (r *txBatch) deadline() time.Time {
	return r.earliest.Add(min(r.latest.Sub(r.earliest), maxOverrun))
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
func (r *txBatch) get(k Key) (e Entry, known bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	e, known = r.writeOverlay[k]
	return e, known && !r.sealed && !e.versionOnly
}

// read caches a stored entry in the overlay.
func (r *txBatch) read(k Key, e *space.Entry, present bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if _, known := r.writeOverlay[k]; !known && !r.sealed {
		r.writeOverlay[k] = Entry{Entry: *e, Present: present, Lease: space.Forever}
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

// claimGroup reports whether a call of the given group may join the batch, and otherwise closes it. 0 is no call.
func (r *txBatch) claimGroup(g control.GroupID) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.responding = cmp.Or(r.responding, g)
	fits := g == 0 || g == r.responding
	r.closing = r.closing || !fits
	return fits
}

// Reasons why txBatch.add turns a transaction down.
var (
	errBatchSealed = errors.New("txqueue: the batch has gone on without the transaction")
	errBatchStale  = errors.New("txqueue: the batch has another state of an entry")
	errBatchFull   = errors.New("txqueue: the batch has no room for the partitions of the transaction")
)

// add makes a transaction a member, and applies its writes to the overlay, if it has any. last closes
// the batch behind it.
func (r *txBatch) add(t Transaction, parts []*router.TxnPart, writes, last bool) (*txMember, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case r.sealed:
		return nil, errBatchSealed
	case r.staleIndexLocked(t) >= 0:
		return nil, errBatchStale
	case len(r.members) > 0 && len(r.ops)+len(parts) > space.MaxParticipants:
		r.closing = true
		return nil, errBatchFull
	}
	for _, p := range parts {
		for i := range p.Ops {
			o := &p.Ops[i]
			o.Value = bytes.Clone(o.Value) // the caller may time out and reuse the slice
			r.bytes += len(o.Key) + len(o.Value) + len(o.Place.History) + len(o.Place.Note)
		}
		r.ops[p.Partition] += len(p.Ops) + 1
		last = last || r.ops[p.Partition] >= maxTxBatchOps
	}
	for i := range t.Len() {
		r.useLocked(t, i, writes)
	}
	m := &txMember{parts: parts}
	r.members, r.closing = append(r.members, m), r.closing || last
	return m, nil
}

// staleIndexLocked returns the first entry that was read from a partition although the batch has written it or has
// read another version, or -1. That happens to what a transaction reads before its turn.
func (r *txBatch) staleIndexLocked(t Transaction) int {
	for i := range t.Len() {
		x := t.Use(i)
		e, known := r.writeOverlay[x.Key]
		if known && x.Looked && !x.Speculative && !x.Acks && (e.Speculative || e.Version != x.Version) {
			return i
		}
	}
	return -1
}

// staleIndex returns the first of the entries because of which add has returned errBatchStale.
func (r *txBatch) staleIndex(t Transaction) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.staleIndexLocked(t)
}

// useLocked records in the overlay what a new member has done with its entry i.
func (r *txBatch) useLocked(t Transaction, i int, writes bool) {
	x := t.Use(i)
	e, known := r.writeOverlay[x.Key]
	switch {
	case x.Written && writes:
		lease := x.Lease
		if x.KeepsLease || !x.Present {
			lease = space.Forever
		}
		if x.KeepsLease && e.Speculative {
			lease = e.Lease
		}
		entry := space.Entry{Key: x.Entry.Key, Value: bytes.Clone(x.Entry.Value), Kind: x.Entry.Kind, Deadline: x.Entry.Deadline}
		e = Entry{Entry: entry, Present: x.Present, Speculative: true, Lease: lease, users: e.users, Elements: t.Elements(i)}
	case known:
	case x.Looked && (x.Written || x.Dropped):
		// Its value is that of a write which is not committed. The version is all that later members need.
		e = Entry{Entry: space.Entry{Version: x.Version}, versionOnly: true}
	case x.Looked:
		entry := space.Entry{Key: x.Entry.Key, Value: x.Entry.Value, Kind: x.Entry.Kind, Version: x.Version, Deadline: x.Entry.Deadline}
		e = Entry{Entry: entry, Present: x.Present, Lease: space.Forever}
	default:
		return
	}
	e.users++
	r.writeOverlay[x.Key] = e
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
func (r *txBatch) commit(ctx context.Context, to Router) (committed []*router.TxnPart) {
	if len(r.members) == 0 {
		return nil
	}
	ctx, cancel := context.WithDeadline(ctx, r.deadline())
	defer cancel()
	if !r.merges && len(r.members) > 1 {
		r.commitApart(ctx, to)
		return nil
	}
	committed, suspect := r.commitTogether(ctx, to, r.members)
	if suspect > 0 {
		// The members before the refused one do not depend on it. The failed commit has used up the ID.
		r.commitTogether(keylock.WithOwner(ctx, space.TxnID{}), to, r.members[:suspect])
	}
	return committed
}

// commitTogether commits members as one transaction, and sets their outcomes. It returns the parts that took
// effect. If the writes of one of several members are refused, it returns that member's index, and otherwise -1.
func (r *txBatch) commitTogether(ctx context.Context, to Router, members []*txMember) (committed []*router.TxnPart, suspect int) {
	parts, merged := members[0].parts, NewMergedCommit()
	if len(members) > 1 {
		merged.sizes = r.ops
		for i, m := range members {
			merged.Add(i, m.parts)
		}
		parts = merged.Build()
	}
	err := to.Transact(ctx, parts)
	contended, met := contendedKey(parts)
	// A refusal is about the writes of one member, and is no answer for the others.
	refused := len(members) > 1 && err != nil && (!IsContention(err) || OutOfMemory(err)) && !errors.Is(err, rpc.ErrIndeterminate) && !errors.Is(err, rpc.ErrUnavailable)
	suspect = -1
	if p, at := failedOp(parts); refused && p != nil {
		suspect = merged.writer(p.Partition, at)
	}
	for i, m := range members {
		if m.err, m.contended, m.met, m.alone = err, contended, met, refused && (suspect < 0 || suspect == i); refused {
			m.err = space.ErrConflict
		}
	}
	if err != nil {
		return nil, suspect
	}
	return parts, -1
}

// commitApart sends a command for each member, in order.
func (r *txBatch) commitApart(ctx context.Context, to Router) {
	calls := make([]*router.Call, len(r.members))
	for i, m := range r.members {
		calls[i] = &router.Call{Partition: m.parts[0].Partition, Ops: m.parts[0].Ops, Once: true}
	}
	to.Do(ctx, calls)
	for i, m := range r.members {
		if m.err = calls[i].Err; m.err == nil {
			m.err, m.parts[0].Results = calls[i].Reply.Err(), calls[i].Reply.Results
			m.contended, m.met = contendedKey(m.parts)
		}
	}
}
