package grid

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/internal/txqueue"
	"github.com/spacegrid/spacegrid/grid/internal/typed"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/order"
	"github.com/spacegrid/spacegrid/internal/entry/declared"
	"github.com/spacegrid/spacegrid/internal/entry/private"
	"github.com/spacegrid/spacegrid/internal/service/hosting"
)

// Limits of one transaction. They bound what a partition must lock and store for it.
const (
	MaxTransactionKeys       = 1024                  // keys read, found and written
	MaxTransactionBytes      = 1 << 20               // keys, values and templates sent at the commit
	MaxTransactionPartitions = space.MaxParticipants // a query counts every partition that it searches without an index

	// fewKeys is the number of entries up to which a linear search beats a map.
	fewKeys = 8
)

// TransactionRef identifies a transaction whose outcome is unknown.
type TransactionRef = cluster.TxnRef

// UnknownTransactionError is returned by [Grid.Transact] if it timed out before the outcome was
// known, or before the transaction was applied in every partition. It matches ErrIndeterminate. Use
// [Grid.TransactionStatus] to find the outcome.
type UnknownTransactionError = cluster.TxnUnknownError

// Errors of transactions, for errors.Is.
var (
	// ErrLocked means that the entry is locked by a transaction that is being committed.
	ErrLocked = space.ErrLocked
	// ErrTransactionForgotten means that the status was requested too late.
	ErrTransactionForgotten = cluster.ErrTxnForgotten
)

// Tx is one attempt of a transaction. It may use any keys, except that in a part of a scatter those
// of other partitions are ErrCrossPartition.
//
// A Tx is not safe for concurrent use, and is valid only until the function that received it
// returns. The entries that it returns are copies. Do not modify a value that you have passed to it
// until the transaction has ended.
type Tx struct {
	ctx     context.Context // a Tx does not outlive it
	source  txSource
	handler *handlerRun // nil unless a handler runs in the transaction
	// partial names the spaces of AllowPartialQuery, and memoryOnly those of AllowMemoryOnlyQuery.
	partial, memoryOnly []string

	seen    map[txnKey]*txEntry // filled once there are many
	order   []*txEntry          // in order of first access
	spare   []txEntry           // preallocated for the next accesses
	queries []txQuery
	// viewed has the entries that were read by key from local views. They are not in the read set.
	viewed map[txnKey]Entry
	// imported has the checks and writes of a run on a worker, with their partitions in Home.
	imported []space.Op
	bytes    int
	writes   uint32 // calls that have written or removed an entry
	// awaited says that WriteAfterStored has been called.
	awaited bool
	// asksVerdict says that WaitForDatabase has been called. verdict is nil unless the run waits for the database.
	asksVerdict bool
	verdict     *txVerdict
	// overwritten has the writes that later ones have replaced, in order.
	overwritten []txWrite
	// messages are published after the commit.
	messages txMessages
	// conflict is set once the read set is known to be stale.
	conflict error
	// broken is the reason why a handler's run is discarded, whatever it returns.
	broken error
	cost   txCost
}

type txnKey struct {
	space space.ID
	key   string
}

// txEntry is an entry as the transaction sees it.
type txEntry struct {
	key       txnKey
	partition space.PartitionID
	looked    bool          // it was read: version is validated at commit
	version   space.Seq     // as read; 0: absent, or an uncommitted write of a preceding call
	stored    bool          // it existed when it was read
	entry     Entry         // including the transaction's own writes
	present   bool          // it exists after the transaction's own writes
	written   bool          // the transaction wrote or removed it
	lease     time.Duration // requested by the write
	place     order.Place   // of the write among those of the transaction

	readAbsent   bool   // it was read before its first write, and did not exist
	drawn        bool   // it is taken as absent without a read: see Tx.assumeNew
	replaces     bool   // a delete has found no entry, so a later write is meant to replace any row
	lastNumber   uint32 // of its last write or removal
	storedFields []byte // the value that was read, once the entry is written
	// table says that the space is a reader's. incomplete is its definition if a write may lack the columns with defaults.
	table      bool
	incomplete *space.Definition
	// given is the value of a typed write to a table without the defaults that entry has got, until the program reads those.
	given []byte

	// def is nil in the parent of steps, which have checked the constraints. checked has the fields with which those last
	// held, at first the stored ones, and mark tells the partition so: see Tx.CheckConstraints.
	def     *space.Definition
	checked []byte
	before  []byte // the stored fields
	mark    uint64

	dropped bool // it was written, and the write was taken back: entry is not the stored one
	// speculative means that the entry was read from the uncommitted writes of a preceding
	// transaction. It has no version yet. If its batch is not merged, the commit validates kind
	// and the fingerprint in content instead.
	speculative bool
	kind        space.Kind
	content     []byte

	keepsLease bool  // the write keeps the stored entry's lease
	deleted    bool  // the removal is a delete, not a take
	token      Token // of the claim that the transaction acknowledges

	job *txJob // if the transaction has cancelled or rescheduled the entry, or tried to

	elements  *txElements       // if entry is a structure whose elements the transaction has used
	inherited *txqueue.Elements // of a speculative structure
	torn      bool              // a handler has read the entry and the elements of different versions
	// storedStructure means that the commit cannot take the stored entry, even if the transaction has overwritten it.
	storedStructure bool
}

// found records the stored state. The transaction keeps seeing its own writes.
func (x *txEntry) found(e *space.Entry, present bool) {
	x.looked, x.stored, x.version = true, present, e.Version
	x.storedStructure = present && e.Kind.IsStructure()
	if present && e.Kind == Fields {
		x.checked, x.before = e.Value, e.Value
	}
	if present && !x.written {
		x.entry, x.present = entryOf(*e), true
	}
}

// txQuery is a search of one partition, or with a count of all. The commit validates that it has no new matches (phantoms).
type txQuery struct {
	partition space.PartitionID
	def       *space.Definition
	space     space.ID
	template  []byte
	condition []byte
	bound     []byte // where an ordered result ends; nil if all matches count
	seq       space.Seq
	hidden    bool // no claimed or delayed entry may match either
	count     matchCount
}

// Transact runs f as a transaction and commits its writes atomically, across any spaces and
// partitions. Transactions are strictly serializable, with each other and with linearizable reads by
// key: once any reply or event has shown one of the writes, every later read or query sees all of them.
//
// Concurrency control is optimistic. f reads and writes through tx, and sees its own writes. Writes
// are buffered until f returns. The commit then validates everything that f read, found absent or
// searched for. If any of it has changed, or another transaction is about to change it, f is
// retried after a backoff, until ctx ends (10 seconds if it has no deadline). So f must have no
// side effects except through tx. It may see an inconsistent set of entries; such a run is never
// committed.
//
// A transaction that has lost a conflict does not starve. Its retry waits in a per-key queue of the
// handle, in arrival order, and so do later transactions, inside the call that reads the entry by key.
// The queue locks its keys on their leaders, where other clients, handlers and plain writes wait for
// their turn. Its transactions are committed in batches, and those that read through [Space.In] run
// speculatively on the writes of those before them. A run that saw a write that never commits is not
// committed, and its error is not returned. The queue does not wait for a run that takes longer than
// 100 ms, or 800 ms in its retry. If 16,384 transactions are already queued, the read fails with
// ErrLineFull.
//
// What f finds in a table that a unit of this process declares with LocalReads is not validated, and may be two seconds old.
//
// A transaction that only reads is retried on a snapshot of one moment, and then needs no validation.
//
// An error or a panic in f aborts the transaction and is passed on to the caller, unless f's reads
// were stale, in which case f is retried. If f made several reads and they cannot be validated, for
// example because ctx has ended, the error gives that reason and quotes f's error without wrapping
// it. Other errors are:
//
//   - ErrConflict, ErrLocked or another error that tells what blocked the transaction when it timed
//     out.
//   - ErrTooLarge, if it exceeds a limit such as [MaxTransactionKeys].
//   - [ErrDuplicate] or [ErrForeignKey], if its writes break a constraint, and any [*ConstraintError] or
//     ErrUnavailable if it waits for the database: see [Tx.WaitForDatabase].
//   - An *[UnknownTransactionError].
//
// On a member, f reads that member's replicas, which may be stale like any other read that the commit
// validates. A transaction whose partitions share a raft group commits with one request and one log entry.
// Across groups it uses two-phase commit, which takes two more raft rounds: it is prepared in the other
// groups, committed in the group of its first write, and finished in the others. Keys from [Tx.NewUUID] avoid that.
func (g *Grid) Transact(ctx context.Context, f func(tx *Tx) error) error {
	options := hosting.OptionsOf(ctx)
	if options.Txn != nil && options.Txn.Steps > 0 {
		return g.transactShielded(ctx, options, func(s *gridSource) error { return s.runSteps(f) })
	}
	return g.transactShielded(ctx, options, func(s *gridSource) error { return s.tx.runCounted(f) })
}

// TransactionStatus reports whether a transaction was committed. If so, it is applied in every
// partition by the time TransactionStatus returns. An undecided transaction is aborted. The status
// is available for at least ten minutes after the transaction.
func (g *Grid) TransactionStatus(ctx context.Context, ref TransactionRef) (committed bool, err error) {
	if g.closed.Load() {
		return false, ErrClosed
	}
	return g.router.TxnStatus(ctx, ref)
}

// Read returns the entry under a key of a space, including the transaction's own writes, or
// ErrNotFound.
func (tx *Tx) Read(spaceName string, key []byte) (Entry, error) {
	e, err := tx.readGiven(spaceName, key, true)
	return typed.Detach(e), tx.failedAt(spaceName, key, err)
}

// read is Read without the copy. Unless versioned is set, the caller uses only the content.
func (tx *Tx) read(spaceName string, key []byte, versioned bool) (Entry, error) {
	x, err := tx.touch(spaceName, key)
	if err == nil && !x.looked && !x.written {
		err = tx.source.fetch(x, versioned)
	}
	if err == nil && x.incomplete != nil {
		err = tx.completeOwnWrite(x)
	}
	if err == nil && versioned && x.speculative && !x.written {
		err = tx.source.asGrid().requireVersion() // no other source has speculative entries
	}
	switch {
	case err != nil:
		return Entry{}, err
	case !x.present:
		return Entry{}, ErrNotFound
	}
	return x.entry, nil
}

// Write writes an entry. It uses the entry's Key, Value, Kind and Lease.
func (tx *Tx) Write(spaceName string, e Entry) error {
	if e.Kind.IsStructure() {
		return &space.Error{Code: space.CodeWrongKind, Detail: "the entry of a structure is written without its elements", Hint: "write the elements instead"}
	}
	var def *space.Definition
	if e.Kind == Fields && tx.broken == nil {
		var err error
		if def, err = tx.source.definition(spaceName); err == nil {
			e.Value, err = declared.Value(def, e.Key, e.Kind, e.Value)
		}
		if err == nil {
			err = checkLimits(def, e.Key, e.Value)
		}
		if err != nil {
			return err
		}
	}
	x, err := tx.touch(spaceName, e.Key)
	if err != nil {
		return err
	}
	written := Entry{Key: x.entry.Key, Value: e.Value, Kind: e.Kind}
	if def != nil {
		if def, err = tx.withCurrentDefaults(def, func() bool { return x.dropsOwnField(def, e.Value) }); err != nil {
			return err
		}
		written.Value = x.completedWrite(def, e.Value)
	}
	if def != nil && x.incomplete == nil { // otherwise the partition checks the completed value
		if err := tx.checkWrite(def, e.Key, written.Value); err != nil {
			return err
		}
	}
	if e.Lease == hosting.KeepLease && tx.source.forPort() {
		x.lease, x.keepsLease = tx.leaseKept(x)
		written.Deadline = x.entry.Deadline
	} else {
		x.lease, x.keepsLease = e.Lease, false
	}
	tx.put(x, written)
	return tx.source.checkLimits()
}

// put buffers e as the transaction's write.
func (tx *Tx) put(x *txEntry, e Entry) {
	if x.written {
		tx.bytes -= len(x.entry.Value)
	}
	tx.bytes += len(e.Value)
	tx.placeWrite(x)
	x.given = nil
	if x.entry, x.present, x.written, x.elements = e, true, true, nil; x.job != nil {
		x.job.waiting = nil
	}
}

// Take removes the entry under a key and returns it, or ErrNotFound.
func (tx *Tx) Take(spaceName string, key []byte) (Entry, error) {
	if _, err := tx.read(spaceName, key, true); err != nil && !errors.Is(err, ErrNotFound) {
		return Entry{}, err
	}
	e, err := tx.remove(spaceName, key, false)
	return typed.Detach(e), tx.failedAt(spaceName, key, err)
}

// Delete removes the entry under a key and reports whether there was one. For a delayed job, use [Tx.Cancel].
func (tx *Tx) Delete(spaceName string, key []byte) (bool, error) {
	_, err := tx.remove(spaceName, key, true)
	if errors.Is(err, ErrNotFound) {
		return false, nil
	}
	return err == nil, err
}

func (tx *Tx) remove(spaceName string, key []byte, deleted bool) (Entry, error) {
	x, err := tx.touch(spaceName, key)
	if err == nil && !x.looked {
		// Fetch even if the transaction has written the entry: the commit must know whether there is a
		// stored one to remove.
		err = tx.source.fetch(x, false)
	}
	switch {
	case err != nil:
		return Entry{}, err
	case !x.present:
		x.replaces = x.replaces || deleted
		return Entry{}, ErrNotFound
	case !deleted && x.entry.Kind.IsStructure():
		return Entry{}, ErrWrongKind // the caller would not get the elements
	}
	taken := x.entry
	tx.placeRemoval(x)
	x.elements = nil
	x.entry, x.present, x.written, x.deleted = Entry{Key: taken.Key}, false, true, deleted
	return taken, tx.actOnChildren(x.def, taken.Value)
}

// touch returns the transaction's view of an entry, whether or not it was read.
func (tx *Tx) touch(spaceName string, key []byte) (*txEntry, error) {
	if tx.broken != nil {
		return nil, tx.broken
	}
	def, err := tx.source.definition(spaceName)
	if err != nil {
		return nil, err
	}
	if def.Mode == space.Eventual {
		return nil, def.CheckMode(&space.Op{Code: space.OpCheck})
	}
	key = private.Space.StoredKey(def, key)
	if !validKey(key) {
		return nil, unfitKey(def, key)
	}
	p, err := tx.source.locate(def, key)
	if err != nil {
		return nil, err
	}
	x, err := tx.entry(txnKey{def.ID, string(key)}, p)
	if x != nil {
		x.def, x.table = def, def.Source.Number != 0
	}
	return x, err
}

func validKey(key []byte) bool { return len(key) > 0 && len(key) <= space.MaxKeyBytes }

// readGiven is read for a key that the program has given. A handler finds nothing under one that no entry can have, so that it can
// refuse its request as for any other unknown key.
func (tx *Tx) readGiven(spaceName string, key []byte, versioned bool) (Entry, error) {
	if tx.handler != nil && tx.broken == nil && !tx.source.forPort() && !validKey(key) {
		return Entry{}, ErrNotFound
	}
	if e, found := tx.readLocal(spaceName, key); found {
		return e, nil
	}
	return tx.read(spaceName, key, versioned)
}

func unfitKey(def *space.Definition, key []byte) error {
	return private.Space.Unfit(&space.Error{
		Code: space.CodeInvalid, Detail: fmt.Sprintf("space %q: a key of %d bytes", def.Name, len(key)), Hint: fmt.Sprintf("1 to %d", space.MaxKeyBytes),
	})
}

// entry returns the view of an entry, creating it on first access.
func (tx *Tx) entry(k txnKey, p space.PartitionID) (*txEntry, error) {
	if x := tx.lookup(k); x != nil {
		return x, nil
	}
	if len(tx.spare) == 0 {
		tx.spare = make([]txEntry, 1)
	}
	x := &tx.spare[0]
	x.key, x.partition, x.entry.Key, tx.spare = k, p, []byte(k.key), tx.spare[1:]
	if tx.order == nil {
		tx.order = make([]*txEntry, 0, fewKeys)
	}
	tx.order = append(tx.order, x)
	tx.bytes += len(k.key)
	return x, tx.source.checkLimits()
}

// lookup returns the view of an entry, or nil if it has not been accessed.
func (tx *Tx) lookup(k txnKey) *txEntry {
	if len(tx.order) <= fewKeys {
		for _, x := range tx.order {
			if x.key == k {
				return x
			}
		}
		return nil
	}
	if tx.seen == nil {
		tx.seen = map[txnKey]*txEntry{}
	}
	for _, x := range tx.order[len(tx.seen):] {
		tx.seen[x.key] = x
	}
	return tx.seen[k]
}

// failed returns the error of a read. If the grid and not the entry has caused it, the run of a handler is
// discarded, whatever that makes of the error. So is a run on a worker, which may only lack a right.
func (tx *Tx) failed(err error) error {
	if err != nil && tx.handler != nil && tx.handler.onWorker || tx.conflict != nil || errors.Is(err, ErrUnavailable) || errors.Is(err, ErrClosed) || errors.Is(err, ErrLineFull) {
		tx.discardHandlerRun(err)
	}
	return err
}

// discardHandlerRun discards the run of a handler, if there is one, whatever that returns.
func (tx *Tx) discardHandlerRun(reason error) {
	if tx.handler != nil {
		tx.broken = reason
	}
}

// wrote reports whether the transaction has anything to commit.
func (tx *Tx) wrote() bool {
	return slices.ContainsFunc(tx.order, func(x *txEntry) bool { return x.written || x.acks() }) || slices.ContainsFunc(tx.imported, opWrites)
}
