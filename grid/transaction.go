package grid

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/backoff"
	"github.com/spacegrid/spacegrid/internal/declared"
	"github.com/spacegrid/spacegrid/internal/hosting"
)

// Bounds of one transaction. They keep what a partition has to lock and to keep
// for it small.
const (
	MaxTransactionKeys       = 1024                  // keys read, found and written
	MaxTransactionBytes      = 1 << 20               // keys, values and templates sent at the commit
	MaxTransactionPartitions = space.MaxParticipants // a query counts all that it searches

	// fewKeys is how many entries are searched one by one before a map pays.
	fewKeys = 8

	// transactionWait and transactionWaitMax are the first and the longest pause
	// before a transaction that met another one is run again.
	transactionWait    = time.Millisecond
	transactionWaitMax = 100 * time.Millisecond
)

// TransactionRef names a transaction whose outcome is unknown.
type TransactionRef = cluster.TxnRef

// UnknownTransactionError is returned by [Grid.Transact] when the time was up
// before the outcome of a transaction was known, or before it was in force
// everywhere. It is an ErrIndeterminate; [Grid.TransactionStatus] tells.
type UnknownTransactionError = cluster.TxnUnknownError

// Errors of transactions, for errors.Is.
var (
	// ErrLocked: a transaction that is being decided has locked the entry.
	ErrLocked = space.ErrLocked
	// ErrTransactionForgotten: the status was asked for too late.
	ErrTransactionForgotten = cluster.ErrTxnForgotten
)

// Tx is one run of a transaction: of [Grid.Transact], over any partitions, or of a handler,
// where keys outside of the request's partition are ErrCrossPartition. It is used by one
// goroutine and ends with the function that got it. The entries that it returns are copies.
// A value that it is given must not be changed until the transaction has ended.
type Tx struct {
	ctx context.Context // a Tx does not outlive it
	g   *Grid           // of Transact
	// call, view and scope are those of a handler. scope is the context that it is given.
	call  *cluster.Invocation
	view  leaderView
	scope hosting.Run
	// partial names the spaces of AllowPartialQuery.
	partial []string
	// queueState is that of Transact.
	queueState txQueueState

	seen    map[txnKey]*txEntry // filled once there are many
	order   []*txEntry          // in the order of the first touch
	spare   []txEntry           // for those that are touched next
	queries []txQuery
	bytes   int
	// conflict is set once it is plain that what was read does not hold any more.
	conflict error
	// broken is why the run of a handler is void, whatever it returns.
	broken error
}

type txnKey struct {
	space space.ID
	key   string
}

// txEntry is an entry as the transaction sees it.
type txEntry struct {
	key     txnKey
	looked  bool          // it was read: version has to hold at the commit
	version space.Seq     // as read; 0: absent, or written by a call just ahead
	stored  bool          // it was there when it was read
	entry   Entry         // as the transaction leaves it
	present bool          // the transaction leaves it there
	written bool          // the transaction wrote or removed it
	lease   time.Duration // asked for by the write

	fetched bool // it was asked for by its key
	// speculative says that it was read as a transaction just ahead leaves it. In place of a version,
	// kind and the fingerprint of content have to hold then, if it was there.
	speculative bool
	kind        space.Kind
	content     []byte

	keepsLease bool  // the write is a change of what is stored
	deleted    bool  // the removal is no take
	token      Token // of the claim that the transaction acknowledges
}

// found notes what is stored. What the transaction has written it goes on seeing.
func (x *txEntry) found(e *space.Entry, present bool) {
	x.looked, x.stored, x.version = true, present, e.Version
	if present && !x.written {
		x.entry, x.present = entryOf(*e), true
	}
}

// txQuery is a search of one partition that has to find nothing new at the commit.
type txQuery struct {
	partition space.PartitionID
	space     space.ID
	template  []byte
	condition []byte
	seq       space.Seq
}

// Transact runs f and commits what it did: all of it, in any number of spaces and
// partitions, or nothing. Among transactions it is serializable: the result is
// that of running them one after the other. Readers outside of transactions see
// it partition by partition, and completely once Transact has returned.
//
// f reads and writes through tx, and sees its own writes. Writes are kept back
// until f returns; then the commit checks that everything f read, found absent or
// searched for is still so. If it is not, or if another transaction is about to
// change it, f is run again on new reads after a pause, until ctx ends (10
// seconds if it has no deadline): f must have no effect but through tx. While it
// runs it may see entries that never were together; such a run is not committed.
//
// Transactions of one handle that have met at an entry wait in line for it, in the order
// of their coming, inside the read that asks for it by its key. Those of one partition
// that read through [Space.In] are then committed many at once, each over what the one
// before leaves: a run that has seen what never comes true is not committed either, and
// its error is not returned. One that runs longer than 100 ms is not waited for. If
// 16,384 wait already, the read fails with ErrLineFull.
//
// An error or a panic of f ends the transaction without effect and reaches the caller,
// unless what f read had changed: then f is run again. If several reads cannot be
// validated, for example because ctx has ended, the error says why and quotes that of
// f without wrapping it. Other errors: ErrConflict, ErrLocked or others that say what
// was in the way when the time was up; ErrTooLarge at one of the bounds; an
// *[UnknownTransactionError].
//
// The commit of a transaction that touches one partition is one command. One that
// touches several is prepared in each, decided in the partition of its first
// write, and finished in each: two exchanges more.
func (g *Grid) Transact(ctx context.Context, f func(tx *Tx) error) error {
	if g.closed.Load() {
		return ErrClosed
	}
	if _, ok := ctx.Deadline(); !ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, cluster.DefaultTimeout)
		defer cancel()
	}
	var before error // why the last run came to nothing
	for wait, state := transactionWait, g.newQueueState(ctx); ; {
		tx := &Tx{g: g, ctx: ctx, queueState: state}
		err := tx.run(f)
		switch {
		case isRetryable(err):
			before = err
		case before != nil && ctx.Err() != nil && errors.Is(err, ErrUnavailable):
			// The time was up in the middle of a run.
			return fmt.Errorf("grid: the transaction met others until its time was up: %w", errors.Join(before, err))
		default:
			return err
		}
		if state = tx.queueState.next(); !tx.queueState.queued {
			backoff.Pause(ctx, wait)
			wait = min(2*wait, transactionWaitMax)
		}
		if ctx.Err() != nil {
			return fmt.Errorf("grid: the transaction met others until its time was up: %w", err)
		}
	}
}

// run runs f once and commits.
func (tx *Tx) run(f func(tx *Tx) error) error {
	defer tx.queueState.endTurn()
	err := tx.callValidated(f)
	switch {
	case tx.conflict != nil:
		return &retryableError{tx.conflict}
	case err != nil:
		return tx.validated(err)
	}
	if err = tx.markRetryable(tx.commit(true)); refusedWrite(err) {
		if unsure := tx.validateReads(); isRetryable(unsure) {
			return unsure
		}
	}
	return err
}

// retryableError marks an error that another run may not meet.
type retryableError struct{ error }

func (e *retryableError) Unwrap() error { return e.error }

// isRetryable reports whether a transaction is to be run again.
func isRetryable(err error) bool {
	_, met := errors.AsType[*retryableError](err)
	return met
}

// markRetryable marks what a commit fails with if that comes from what others do.
func (tx *Tx) markRetryable(err error) error {
	for _, other := range []error{
		ErrConflict, ErrLocked, space.ErrFull, cluster.ErrTxnTooSlow, &space.Error{Code: space.CodeTrimmed},
	} {
		if errors.Is(err, other) {
			return &retryableError{err}
		}
	}
	if errors.Is(err, ErrUnavailable) && !errors.Is(err, ErrClosed) && tx.ctx.Err() == nil {
		return &retryableError{err}
	}
	return err
}

// TransactionStatus reports whether a transaction was committed; if it was, it is
// in force everywhere when TransactionStatus returns. One that is not decided yet
// is given up. It can be asked for ten minutes after the transaction at least.
func (g *Grid) TransactionStatus(ctx context.Context, ref TransactionRef) (committed bool, err error) {
	if g.closed.Load() {
		return false, ErrClosed
	}
	return g.router.TxnStatus(ctx, ref)
}

// Read returns the entry under a key of a space as the transaction leaves it, or
// ErrNotFound.
func (tx *Tx) Read(spaceName string, key []byte) (Entry, error) {
	e, err := tx.read(spaceName, key, true)
	return e.detached(), err
}

// read is Read without the copy. Unless it is versioned, the caller looks at nothing but the content.
func (tx *Tx) read(spaceName string, key []byte, versioned bool) (Entry, error) {
	x, err := tx.touch(spaceName, key)
	if err == nil && !x.looked && !x.written {
		err = tx.fetch(x, versioned)
	}
	switch {
	case err != nil:
		return Entry{}, err
	case versioned && x.speculative && !x.written:
		return Entry{}, tx.retryOnCommitted()
	case !x.present:
		return Entry{}, ErrNotFound
	}
	return x.entry, nil
}

// Write writes an entry; its Key, Value, Kind and Lease count.
func (tx *Tx) Write(spaceName string, e Entry) error {
	if e.Kind == Fields && tx.broken == nil {
		def, err := tx.definition(spaceName)
		if err == nil {
			e.Value, err = declared.Value(def, e.Key, e.Kind, e.Value)
		}
		if err != nil {
			return err
		}
	}
	x, err := tx.touch(spaceName, e.Key)
	if err != nil {
		return err
	}
	x.lease, x.keepsLease = e.Lease, false
	tx.put(x, Entry{Key: x.entry.Key, Value: e.Value, Kind: e.Kind})
	return tx.checkLimits()
}

// put makes e what the transaction leaves.
func (tx *Tx) put(x *txEntry, e Entry) {
	if x.written {
		tx.bytes -= len(x.entry.Value)
	}
	tx.bytes += len(e.Value)
	x.entry, x.present, x.written = e, true, true
}

// Take removes the entry under a key and returns it, or ErrNotFound.
func (tx *Tx) Take(spaceName string, key []byte) (Entry, error) {
	if _, err := tx.read(spaceName, key, true); err != nil && !errors.Is(err, ErrNotFound) {
		return Entry{}, err
	}
	e, err := tx.remove(spaceName, key, false)
	return e.detached(), err
}

// Delete removes the entry under a key and reports whether there was one.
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
		// Also if the transaction has written it: the commit has to know whether
		// there is anything to remove.
		err = tx.fetch(x, false)
	}
	switch {
	case err != nil:
		return Entry{}, err
	case !x.present:
		return Entry{}, ErrNotFound
	}
	taken := x.entry
	x.entry, x.present, x.written, x.deleted = Entry{Key: taken.Key}, false, true, deleted
	return taken, nil
}

// definition returns that of a space, which is not to be changed.
func (tx *Tx) definition(name string) (*space.Definition, error) {
	if !tx.local() {
		tx.g.keepCurrent()
		def, err := tx.g.Describe(tx.ctx, name)
		return &def, err
	}
	if def := tx.view.Definition(name); def != nil {
		return def, nil
	}
	return nil, noSpace(name)
}

// touch returns the transaction's view of an entry, whether or not it was read.
func (tx *Tx) touch(spaceName string, key []byte) (*txEntry, error) {
	if tx.broken != nil {
		return nil, tx.broken
	}
	def, err := tx.definition(spaceName)
	if err != nil {
		return nil, err
	}
	if tx.local() {
		if space.PartitionOf(key, tx.view.Partitions()) != tx.call.Partition {
			return nil, tx.foreignKey(spaceName, key)
		}
	} else if len(key) == 0 || len(key) > space.MaxKeyBytes {
		return nil, &space.Error{Code: space.CodeInvalid, Detail: fmt.Sprintf("a key of %d bytes", len(key)), Hint: fmt.Sprintf("1 to %d", space.MaxKeyBytes)}
	}
	return tx.entry(txnKey{def.ID, string(key)})
}

// entry returns the view of an entry, a new one if it was not touched so far.
func (tx *Tx) entry(k txnKey) (*txEntry, error) {
	if x := tx.lookup(k); x != nil {
		return x, nil
	}
	if len(tx.spare) == 0 {
		tx.spare = make([]txEntry, 1)
	}
	x := &tx.spare[0]
	x.key, x.entry.Key, tx.spare = k, []byte(k.key), tx.spare[1:]
	if tx.order == nil {
		tx.order = make([]*txEntry, 0, fewKeys)
	}
	tx.order = append(tx.order, x)
	tx.bytes += len(k.key)
	return x, tx.checkLimits()
}

// lookup returns the view of an entry, nil if it was not touched so far.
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

// checkLimits checks the bounds of what the transaction has gathered. Those of a handler are
// those of one command.
func (tx *Tx) checkLimits() error {
	if tx.local() {
		if len(tx.order) <= space.MaxOps && tx.bytes <= space.MaxCommandBytes {
			return nil
		}
		tx.broken = &space.Error{
			Code: space.CodeTooLarge, Detail: fmt.Sprintf("a handler uses more than %d keys or %d bytes", space.MaxOps, space.MaxCommandBytes), Hint: "split the request",
		}
		return tx.broken
	}
	if len(tx.order) > MaxTransactionKeys {
		return &space.Error{Code: space.CodeTooLarge, Detail: fmt.Sprintf("a transaction on more than %d keys", MaxTransactionKeys), Hint: "split it"}
	}
	if tx.bytes > MaxTransactionBytes {
		return &space.Error{Code: space.CodeTooLarge, Detail: fmt.Sprintf("a transaction of more than %d bytes", MaxTransactionBytes), Hint: "split it"}
	}
	return nil
}

// fetch reads what is stored under a key.
func (tx *Tx) fetch(x *txEntry, versioned bool) error {
	if tx.local() {
		return tx.fetchLocal(x)
	}
	if known, err := tx.fetchQueued(x, versioned); known || err != nil {
		return err
	}
	p := space.PartitionOf(x.entry.Key, tx.g.Partitions())
	found, err := tx.g.router.ReadSettled(tx.ctx, cluster.Get{Partition: p, Space: x.key.space, Key: x.entry.Key})
	switch {
	case errors.Is(err, ErrLocked):
		tx.conflict = err
		return err
	case err != nil:
		return err
	case found.Code != space.OK && found.Code != space.CodeNotFound:
		return found.Code.Err()
	}
	x.found(&found.Entry, found.Code == space.OK)
	if r := tx.queueState.batch; r != nil {
		r.read(x.key, &found.Entry, found.Code == space.OK)
	}
	return nil
}
