package txqueue

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/router"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/access"
)

// lossesBeforeAllKeys is the number of lost conflicts after which a transaction has all the keys locked that it
// has read, and not only those at which it lost.
const lossesBeforeAllKeys = 3

// ErrNeedsCommitted means that a run has read speculatively but needs committed data. It must end as if it had lost
// a conflict. Its retry does not speculate.
var ErrNeedsCommitted = errors.New("txqueue: the run needs committed data; retry the transaction")

// Need says what a read needs of an entry.
type Need uint8

// An uncommitted write has its content, an estimate of its deadline, and no version.
const (
	NeedContent Need = iota
	NeedDeadline
	NeedVersion
)

// State is the state of one run of a transaction in the queues. To avoid deadlock, a run
// waits in at most one queue. A retry waits before its first read, in the queue of the keys at which it has
// lost. A first run waits at the first entry that has a queue.
//
// The contexts that its methods take must have a deadline. Every run must end with EndTurn.
type State struct {
	txRetryState
	txRunState
}

// txRetryState is what a transaction keeps across its runs.
type txRetryState struct {
	queues *Queues
	to     Router
	number uint64 // arrival order, and so its age
	who    *access.Who
	// contended has the keys at which it has lost, each with whether it writes the key.
	contended map[Key]bool
	// related has the other keys that it has read and written. Their queues are merged with that one.
	related []Key
	// searches has the predicate locks that its batch takes. It is replaced, and never modified.
	searches searchLocks
	losses   int
	// staleIn is the last batch that has refused the transaction with errBatchStale.
	staleIn *txBatch
	// patience is how long a batch has to wait for it, if that is more than RunTimeout.
	patience time.Duration
	// committedOnly disables speculative reads: the transaction waits until those before it have
	// committed. alone also keeps later ones out of its batch.
	committedOnly, alone bool
}

// txRunState is the state of one run.
type txRunState struct {
	batch       *txBatch  // the batch in which it is running, or nil
	admitted    time.Time // to that batch
	likely      []Key     // what a port has announced that it will read
	waits       int32     // how often it has waited in a queue
	bypass      bool      // it does not enter a queue
	speculative bool      // it has read an uncommitted write
	// queued means that the retry will wait in a queue, so it needs no backoff.
	queued bool
}

// Begin returns the state of the first run of a new transaction, whose user is that of ctx.
func (qs *Queues) Begin(ctx context.Context, to Router) State {
	return State{txRetryState: txRetryState{
		queues: qs, to: to, number: qs.arrivals.Add(1), who: access.From(ctx), committedOnly: to.State().Level < space.LevelRows,
	}}
}

// Retry returns the state of the next run, and whether that will wait in a queue, and so needs no backoff.
func (s *State) Retry() (next State, queued bool) {
	return State{txRetryState: s.txRetryState}, s.queued
}

// Nested returns the state of a transaction that runs inside this one. It only collects the keys at which that loses.
func (s *State) Nested() State { return State{txRetryState: txRetryState{queues: s.queues, to: s.to}} }

// Bypass sets whether the run's reads pass the queues without waiting.
func (s *State) Bypass(on bool) { s.bypass = on }

// Waits returns how often the run has waited in a queue. What it has read before a wait may be stale after it.
func (s *State) Waits() int { return int(s.waits) }

// InBatch reports whether the run has its turn in a batch.
func (s *State) InBatch() bool { return s.batch != nil }

// Speculative reports whether the run has read an uncommitted write.
func (s *State) Speculative() bool { return s.speculative }

// EndTurn ends the transaction's turn in its batch, if it has one.
func (s *State) EndTurn() {
	s.batch.endTurn()
	s.batch = nil
}

// CloseBatch admits no further transactions to the run's batch, if it has one, because that has cached a stale version.
func (s *State) CloseBatch() { s.batch.close() }

func errQueueTimeout(ctx context.Context) error {
	return fmt.Errorf("%w: the transaction timed out in the queue of a contended key: %w", rpc.ErrUnavailable, context.Cause(ctx))
}

// AwaitTurn waits in the queue of the contended keys or else of likely, once in a run. It returns at once if there is
// no such queue. likely may be nil. It has the keys that the run will probably read, which its batch reads in advance.
func (s *State) AwaitTurn(ctx context.Context, likely []Key) error {
	if likely != nil {
		s.likely = likely
	}
	return s.awaitTurn(ctx, likely...)
}

// awaitTurn is AwaitTurn for keys that the batch need not read in advance.
func (s *State) awaitTurn(ctx context.Context, keys ...Key) error {
	if s.waits > 0 || s.bypass {
		return nil
	}
	t, err := s.queues.enqueue(ctx, s.to, s, keys...)
	if t == nil {
		return err
	}
	return s.awaitAdmission(ctx, t)
}

// awaitAdmission waits for the batch that admits t.
func (s *State) awaitAdmission(ctx context.Context, t *txWaiter) (err error) {
	s.batch, err = s.queues.await(ctx, t)
	s.waits, s.admitted = s.waits+1, time.Now()
	return err
}

// Read waits for the transaction's turn if the entry has a queue, and reports whether the
// batch's overlay supplied the entry. If not, the caller reads it from its partition, and passes it to Cache.
// Read may fail with ErrNeedsCommitted.
func (s *State) Read(ctx context.Context, k Key, need Need) (e Entry, known bool, err error) {
	if err := s.awaitTurn(ctx, k); err != nil || s.batch == nil {
		return Entry{}, false, err
	}
	e, known = s.batch.get(k)
	if known && e.Speculative && (need == NeedVersion || s.committedOnly) {
		if err := s.AwaitCommitted(ctx); err != nil || s.batch == nil {
			return Entry{}, false, err
		}
		e, known = s.batch.get(k)
	}
	if !known {
		return Entry{}, false, nil
	}
	if e.Speculative && e.Present && need == NeedDeadline {
		e.Deadline, err = s.ExpectedDeadline(ctx, k.Space, &e.Entry, e.Lease)
		if err != nil {
			return Entry{}, false, err
		}
	}
	e.ByContent = e.Speculative && e.Present && !s.batch.merges
	s.speculative = s.speculative || e.Speculative
	return e, true, nil
}

// Cached reports whether the run has its turn, and its batch has an entry.
func (s *State) Cached(k Key) (known bool) {
	if s.batch != nil {
		_, known = s.batch.get(k)
	}
	return known
}

// Cache gives a stored entry to the run's batch, if it has one.
func (s *State) Cache(k Key, e *space.Entry, present bool) {
	if s.batch != nil {
		s.batch.read(k, e, present)
	}
}

// ExpectedDeadline estimates when the lease of an uncommitted write will end. Without a lease, e keeps its deadline.
func (s *State) ExpectedDeadline(ctx context.Context, id space.ID, e *space.Entry, lease time.Duration) (space.Time, error) {
	state := s.to.State()
	if def, ok := state.SpaceByID(id); ok && lease == 0 {
		lease = def.Lease
	}
	if lease <= 0 {
		return e.Deadline, nil
	}
	now, err := s.to.Clock(ctx, state.PartitionOf(id, e.Key))
	return now.Add(lease), err
}

// AwaitCommitted leaves the current batch if that already has members. It blocks until they have
// their outcomes, and the transaction is first in a later batch. A run that has read from their writes
// gets ErrNeedsCommitted instead.
func (s *State) AwaitCommitted(ctx context.Context) error {
	if s.speculative {
		return s.RetryOnCommitted()
	}
	// The next batch may begin with an older transaction, which this one has overtaken.
	for s.batch != nil && s.batch.stop() {
		// Requeue before the batch can end, so that no younger transaction overtakes this one.
		t, err := s.queues.requeue(ctx, s.batch.queue, s)
		s.EndTurn()
		if t != nil {
			err = s.awaitAdmission(ctx, t)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// RetryOnCommitted keeps the next run from speculating, and returns ErrNeedsCommitted.
func (s *State) RetryOnCommitted() error {
	s.committedOnly, s.queued = true, true
	return ErrNeedsCommitted
}

// Send commits the parts of a transaction: in a batch if one of its keys has a queue, otherwise on its own.
// writes says whether the parts have any. Without, they only validate its reads. Send may fail with ErrNeedsCommitted.
func (s *State) Send(ctx context.Context, t Transaction, parts []*router.TxnPart, writes bool) error {
	if writes && s.waits == 0 {
		if err := s.awaitTurn(ctx, s.keysIfQueues(t)...); err != nil {
			return err
		}
	}
	if s.batch != nil {
		if sent, err := s.sendInBatch(ctx, t, parts, writes); sent {
			return err
		}
	}
	if s.speculative {
		return s.RetryOnCommitted()
	}
	err := s.to.Transact(ctx, parts)
	if err != nil {
		k, met := contendedKey(parts)
		s.noteLoss(t, parts, k, met)
	}
	return err
}

// noteLoss prepares the retry after a commit of parts has failed. If met is set, it has met another writer at k.
func (s *State) noteLoss(t Transaction, parts []*router.TxnPart, k Key, met bool) {
	// A write that a guard has refused is rarely contended itself, so its key is locked only after further losses.
	if s.lostAtSearch(parts) && s.losses < lossesBeforeAllKeys-1 {
		s.losses++
	} else if met {
		s.LostAt(t, k)
	}
}

// keysIfQueues returns the keys that the transaction has used, or nil if the handle has no queue.
func (s *State) keysIfQueues(t Transaction) (keys []Key) {
	if s.queues.count.Load() > 0 {
		for i := range t.Len() {
			keys = append(keys, t.Use(i).Key)
		}
	}
	return keys
}

// sendInBatch commits the transaction with its batch. It returns false if the batch has gone on without it.
func (s *State) sendInBatch(ctx context.Context, t Transaction, parts []*router.TxnPart, writes bool) (sent bool, err error) {
	alone := s.alone || len(parts) > 1 && !s.batch.merges || t.Alone()
	if alone {
		if err := s.AwaitCommitted(ctx); err != nil || s.batch == nil {
			return err != nil, err
		}
	}
	r := s.batch
	if !r.claimGroup(respondingGroup(s.to.State().Table, parts)) {
		return true, s.RetryOnCommitted()
	}
	m, err := r.add(t, parts, writes, alone)
	switch {
	case errors.Is(err, errBatchSealed):
		if took := time.Since(s.admitted); took > RunTimeout/2 && took < maxTxPatience {
			s.patience = min(2*max(took, RunTimeout), maxTxPatience)
		}
		return false, nil
	case errors.Is(err, errBatchFull):
		return true, s.RetryOnCommitted()
	case err != nil:
		// A retry does not pause, and may be admitted to the same batch. If that did not help, it needs a new one.
		if s.staleIn == r {
			r.close()
		}
		s.staleIn = r
		s.LostAt(t, t.Use(r.staleIndex(t)).Key)
		return true, space.ErrConflict
	}
	s.EndTurn()
	select {
	case <-r.done:
	case <-ctx.Done():
		select {
		case <-r.done:
		default:
			return true, fmt.Errorf("%w: %w", rpc.ErrIndeterminate, context.Cause(ctx))
		}
	}
	if m.alone {
		s.alone, s.committedOnly = true, true
	}
	s.queued = m.met || errors.Is(m.err, space.ErrConflict) && len(r.members) > 1
	if m.err != nil {
		s.noteLoss(t, parts, m.contended, m.met)
	}
	return true, m.err
}

// LostAt makes the retry wait in the queue of a key at which this run has met another writer.
func (s *State) LostAt(t Transaction, k Key) {
	lost, used := findUse(t, k)
	locks := s.to.State().Level >= space.LevelSnapshots
	if !used || !lost.Written && !locks {
		return // without locks, a queue does not keep writers away from readers
	}
	if s.contended == nil {
		s.contended = map[Key]bool{}
	}
	s.contended[k], s.queued, s.related = lost.Written, true, nil
	s.losses++
	for i := range t.Len() {
		switch x := t.Use(i); {
		case !x.Looked || !locks:
		case s.losses >= lossesBeforeAllKeys && len(s.contended) < maxQueueKeys:
			s.contended[x.Key] = x.Written
		case x.Written:
			s.related = append(s.related, x.Key)
		}
	}
}

// Contended yields the keys at which the transaction has lost, each with whether it writes the key.
func (s *State) Contended() iter.Seq2[Key, bool] { return maps.All(s.contended) }

// ForgetContended keeps the run from opening a queue for those keys.
func (s *State) ForgetContended() { s.contended = nil }
