package router

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

const (
	// TxnTime limits a transaction across partitions from its first prepare to its decision. After
	// that, the home refuses to commit. It is longer than a leader election. Participants usually ask
	// the home for the outcome much sooner: see minPrepareLease.
	TxnTime = 5 * time.Second
	// OutcomeStays is the minimum time for which an outcome can be queried after the leaders had to
	// finish the transaction.
	OutcomeStays = 10 * time.Minute
	// settledPause is the longest pause between reads of an entry that a prepared transaction is
	// about to change.
	settledPause = 10 * time.Millisecond
)

// TxnPart is a transaction's operations in one partition.
type TxnPart struct {
	Partition space.PartitionID
	Ops       []space.Op
	// Results holds the results of Ops once the transaction has committed. The versions of written
	// entries are certain to be included only for a transaction with a single part. If a transaction aborts,
	// the Results of one part show which operation failed.
	Results []space.Result

	// refused says that the partition has turned down the last prepare, and so holds nothing of the transaction.
	refused bool
}

// TxnRef identifies a transaction across partitions, for [Router.TxnStatus].
type TxnRef struct {
	ID         space.TxnID
	Home       space.PartitionID
	Until      space.Time // commit deadline, on the home partition's clock
	Partitions []space.PartitionID
	// Histories ties the transaction to one history of each of Partitions, because a partition that
	// starts a new history from its store may have lost what was prepared. If it is empty, any
	// history is accepted.
	Histories []space.History
}

// historyOf returns the history of a partition, zero for any.
func (ref *TxnRef) historyOf(p space.PartitionID) (h space.History) {
	if i := slices.Index(ref.Partitions, p); i >= 0 && i < len(ref.Histories) {
		h = ref.Histories[i]
	}
	return h
}

// of returns the reference with only the partitions of some parts.
func (ref *TxnRef) of(parts []*TxnPart) TxnRef {
	some := *ref
	some.Partitions, some.Histories = make([]space.PartitionID, len(parts)), make([]space.History, len(parts))
	for i, p := range parts {
		some.Partitions[i], some.Histories[i] = p.Partition, ref.historyOf(p.Partition)
	}
	return some
}

// TxnUnknownError is returned when the outcome of a transaction could not be determined in time, or
// when it has committed but is not yet applied in all partitions. It matches ErrIndeterminate. Use
// [Router.TxnStatus] to get the outcome.
type TxnUnknownError struct {
	Ref    TxnRef
	Reason error
}

// Error says why the outcome is unknown.
func (e *TxnUnknownError) Error() string {
	return fmt.Sprintf("cluster: the outcome of the transaction is unknown (ask for its status): %v", e.Reason)
}

// Is matches ErrIndeterminate only, and never the errors in Reason. See rpc.Indeterminate for why.
func (e *TxnUnknownError) Is(target error) bool { return target == rpc.ErrIndeterminate }

// ErrTxnTooSlow is returned when a transaction was not decided within TxnTime, for
// example because a partition was getting a new leader. It had no effect.
var ErrTxnTooSlow = errors.New("cluster: the transaction took too long and was given up (run it again)")

// ErrNeedsGuards is a conflict of a transaction that has a count check but needs two-phase commit. Its next run must
// search the partitions one by one, so that each can guard the filter.
var ErrNeedsGuards = fmt.Errorf("%w: a search must be repeated for two-phase commit", space.ErrConflict)

// ErrTxnForgotten is returned when a transaction's outcome is queried after its record has expired.
var ErrTxnForgotten = errors.New("cluster: the outcome of the transaction is no longer kept (read to find out)")

// Transact runs the operations of all parts atomically. It blocks until it has one of these results
// or ctx ends:
//
//   - nil: the operations are applied, and every later read sees them.
//   - A *space.Error: an operation was rejected, and nothing was changed. After CodeConflict,
//     CodeLocked and CodeTrimmed, read again and retry.
//   - ErrTxnTooSlow, or an error that wraps ErrUnavailable: nothing was changed.
//   - A *[TxnUnknownError].
//
// Parts that share a raft group are one command. Others use two-phase commit, with the first part's partition
// as the home: the parts of other groups are prepared concurrently, the home's group commits its parts together with the
// decision, and the others are finished concurrently. If the caller's process dies in between, the
// partition leaders commit or abort the transaction.
func (r *Router) Transact(ctx context.Context, parts []*TxnPart) error {
	ctx, cancel := Bounded(ctx)
	defer cancel()
	switch n := len(parts); {
	case n == 0:
		return nil
	case n == 1:
		return r.txns.commitOne(ctx, parts[0])
	case n > space.MaxParticipants:
		return &space.Error{Code: space.CodeTooLarge, Detail: fmt.Sprintf("a transaction over %d partitions", n), Hint: fmt.Sprintf("at most %d: give keys that belong together a common {tag}", space.MaxParticipants)}
	case !slices.ContainsFunc(parts, func(p *TxnPart) bool { return !onlyChecks(p) }):
		return r.txns.validate(ctx, parts)
	}
	if done, err := r.txns.commitInGroup(ctx, parts); done {
		return err
	}
	if slices.ContainsFunc(parts, hasCountCheck) {
		return ErrNeedsGuards
	}
	ref, err := r.txns.Begin(ctx, parts)
	if err != nil {
		return err
	}
	decide := r.txns.decideInGroup
	if level := r.State().Level; level < space.LevelSnapshots {
		decide = r.txns.decideApart
	} else if level < space.LevelGroups {
		decide = r.txns.decideLast
	}
	r.txns.inProgress.Add(1)
	defer r.txns.inProgress.Add(-1)
	prepared, err := decide(ctx, ref, parts)
	return r.txns.conclude(ctx, ref, prepared, err)
}

// conclude is the second phase of a transaction whose decision has returned decided. prepared has the participants
// that may be prepared. The result is that of [Router.Transact].
func (t *Coordinator) conclude(ctx context.Context, ref, prepared TxnRef, decided error) error {
	switch {
	case errors.Is(decided, rpc.ErrIndeterminate):
		t.Later(ref, AskLeft)
		return &TxnUnknownError{ref, decided}
	case decided != nil:
		// Only this coordinator could commit, and it has not, so it is safe to abort without the home.
		// Participants that the abort does not reach ask the home themselves.
		t.GiveUp(ctx, prepared)
		return decided
	}
	err := t.Finish(ctx, prepared, true)
	if errors.Is(err, ErrBegunAnew) {
		return &TxnUnknownError{ref, fmt.Errorf("it was committed, and may be lost where it was not in force yet: %w", err)}
	}
	if err != nil {
		t.Later(ref, CommitLeft)
		return &TxnUnknownError{ref, fmt.Errorf("it is committed and will be in force everywhere shortly: %w", err)}
	}
	t.settle(ref)
	return nil
}

// GiveUp aborts an uncommitted transaction and unlocks its keys. If that fails, it is retried in
// the background.
func (t *Coordinator) GiveUp(ctx context.Context, ref TxnRef) {
	if t.Finish(ctx, ref, false) != nil {
		t.Later(ref, AbortLeft)
	}
}

// Failure returns a call's error: c.Err, or else the error in its reply.
func Failure(c *Call) error {
	if c.Err != nil {
		return c.Err
	}
	return c.Reply.Err()
}

// ReadSettled reads an entry for a transaction. It waits while a prepared transaction is about to
// change the entry, because the old value would fail validation at commit. If ctx ends during that
// wait, it returns space.ErrLocked. The leader makes no quorum check, so the caller must validate the
// entry with [Router.Transact].
func (r *Router) ReadSettled(ctx context.Context, get rpc.Get) (rpc.Found, error) {
	get.Settled = true
	l := &Lookup{Get: get}
	met := false
	for wait := backoff.Min; ; wait = min(2*wait, settledPause) {
		r.Read(ctx, rpc.Tentative, []*Lookup{l})
		locked := l.Err == nil && l.Found.Code == space.CodeLocked
		met = met || locked
		switch {
		case l.Err == nil && !locked:
			return l.Found, nil
		case met && ctx.Err() != nil:
			return rpc.Found{}, space.ErrLocked
		case !locked:
			return rpc.Found{}, l.Err
		}
		backoff.Pause(ctx, wait)
	}
}

// Begin assigns a transaction its ID and its commit deadline.
func (t *Coordinator) Begin(ctx context.Context, parts []*TxnPart) (TxnRef, error) {
	home := parts[0].Partition
	clock, err := t.r.Clock(ctx, home)
	if err != nil {
		return TxnRef{}, err
	}
	ref := TxnRef{ID: t.newID(ctx), Home: home, Until: clock.Add(TxnTime)}
	for _, p := range parts {
		h, err := t.r.history(ctx, p.Partition)
		if err != nil {
			return TxnRef{}, err
		}
		ref.Partitions, ref.Histories = append(ref.Partitions, p.Partition), append(ref.Histories, h)
	}
	return ref, nil
}

// history returns a partition's history as the router knows it, after a handshake if needed.
func (r *Router) history(ctx context.Context, p space.PartitionID) (space.History, error) {
	s := r.session(p)
	if h, ok := s.known(); ok {
		return h, nil
	}
	if _, err := r.Clock(ctx, p); err != nil {
		return space.History{}, err
	}
	h, _ := s.known()
	return h, nil
}

// Prepare prepares all parts concurrently, and returns nil if all succeed.
func (t *Coordinator) Prepare(ctx context.Context, ref TxnRef, parts []*TxnPart) error {
	return t.prepare(ctx, ref, parts, TxnTime)
}

// prepare is Prepare with the time after which the participants ask the home partition.
func (t *Coordinator) prepare(ctx context.Context, ref TxnRef, parts []*TxnPart, lease time.Duration) error {
	ctx, cancel := until(ctx, time.Now().Add(TxnTime))
	defer cancel()
	calls := make([]*Call, len(parts))
	for i, p := range parts {
		first := space.Op{Code: space.OpPrepare, Txn: ref.ID, Home: ref.Home, Target: uint64(ref.Until), Lease: lease}
		calls[i] = &Call{Partition: p.Partition, in: ref.historyOf(p.Partition), Ops: append([]space.Op{first}, p.Ops...), Once: true}
	}
	t.r.Do(ctx, calls)
	for i, c := range calls {
		err := Failure(c)
		parts[i].refused = c.Err == nil && !c.maybeApplied && (errors.Is(err, space.ErrLocked) || errors.Is(err, space.ErrConflict))
	}
	for i, c := range calls {
		if c.Err == nil && len(c.Reply.Results) == len(c.Ops) {
			parts[i].Results = c.Reply.Results[1:]
		}
		if err := Failure(c); err != nil {
			if errors.Is(err, rpc.ErrIndeterminate) || errors.Is(err, ErrBegunAnew) {
				// Whether or not the part was prepared, the transaction will not commit.
				err = fmt.Errorf("%w: %w", rpc.ErrUnavailable, rpc.WithoutDoubt(err))
			}
			return err
		}
	}
	return nil
}

// mayBePrepared returns the reference with those of the parts that a failed prepare leaves to abort.
func (ref *TxnRef) mayBePrepared(parts []*TxnPart) TxnRef {
	return ref.of(slices.DeleteFunc(slices.Clone(parts), func(p *TxnPart) bool { return p.refused }))
}

// Decide proposes a commit to the home partition, and returns the decision recorded there.
func (t *Coordinator) Decide(ctx context.Context, ref TxnRef) (commit bool, err error) {
	c := &Call{Partition: ref.Home, in: ref.historyOf(ref.Home), Ops: []space.Op{{
		Code: space.OpDecide, Flags: space.FlagCommit, Txn: ref.ID, Target: uint64(ref.Until),
		Value: space.AppendPartitions(nil, ref.Partitions),
	}}}
	t.doUntilKnown(ctx, []*Call{c})
	err = Failure(c)
	switch {
	case errors.Is(err, ErrBegunAnew) && !errors.Is(err, rpc.ErrIndeterminate):
		return false, fmt.Errorf("%w: %w", rpc.ErrUnavailable, err) // no commit was proposed
	case err != nil:
		return false, err
	}
	return c.Reply.Results[0].Count == 1, nil
}

// Finish commits or aborts the transaction in every partition where it is still prepared. It
// returns an error for a commit if a partition's history has ended since the prepare, because the
// writes may be lost there.
func (t *Coordinator) Finish(ctx context.Context, ref TxnRef, commit bool) error {
	calls := finishing(ref, commit)
	t.doUntilKnown(ctx, calls)
	return unfinished(calls)
}

// finishing returns the calls that finish a transaction, one for each partition. The calls of a
// commit are tied to the prepared history, to detect a partition that may have lost the writes.
func finishing(ref TxnRef, commit bool) []*Call {
	calls := make([]*Call, len(ref.Partitions))
	for i, p := range ref.Partitions {
		calls[i] = &Call{Partition: p, Ops: []space.Op{{Code: space.OpFinish, Txn: ref.ID}}}
		if commit {
			calls[i].Ops[0].Flags, calls[i].in = space.FlagCommit, ref.historyOf(p)
		}
	}
	return calls
}

// unfinished returns the errors of calls that finish transactions. CodeUnprepared is not an error:
// it means that the transaction has already been finished in that partition.
func unfinished(calls []*Call) error {
	var failed error
	for _, c := range calls {
		err := Failure(c)
		if err == nil || errors.Is(err, errUnprepared) {
			continue
		}
		failed = errors.Join(failed, err)
	}
	return failed
}

var errUnprepared error = &space.Error{Code: space.CodeUnprepared}

// doUntilKnown runs idempotent calls, such as decide and finish, and retries those with an unknown
// outcome until ctx ends.
func (t *Coordinator) doUntilKnown(ctx context.Context, calls []*Call) {
	for wait := backoff.Min; len(calls) > 0; wait = backoff.Next(wait) {
		t.r.Do(ctx, calls)
		var unknown []*Call
		for _, c := range calls {
			if errors.Is(c.Err, rpc.ErrIndeterminate) && !errors.Is(c.Err, ErrBegunAnew) {
				unknown = append(unknown, c)
			}
		}
		if len(unknown) == 0 || !backoff.Pause(ctx, wait) {
			return
		}
		for _, c := range unknown {
			*c = Call{Partition: c.Partition, Ops: c.Ops, in: c.in, maybeApplied: true}
		}
		calls = unknown
	}
}

// ask returns the call that queries the home partition for the outcome. The call aborts the
// transaction if it is still undecided.
func (ref *TxnRef) ask() *Call {
	return &Call{Partition: ref.Home, Ops: []space.Op{{Code: space.OpDecide, Txn: ref.ID, Target: uint64(ref.Until)}}}
}

// TxnStatus reports whether a transaction has committed. If it has, it is applied in all partitions
// by the time TxnStatus returns. An undecided transaction is aborted. The outcome is available for
// at least ten minutes; after that the error is ErrTxnForgotten. TxnStatus blocks until it has the
// outcome or ctx ends.
func (r *Router) TxnStatus(ctx context.Context, ref TxnRef) (committed bool, err error) {
	ctx, cancel := Bounded(ctx)
	defer cancel()
	c := ref.ask()
	c.in = ref.historyOf(ref.Home) // a later history may have lost the commit record
	r.txns.doUntilKnown(ctx, []*Call{c})
	err = Failure(c)
	switch {
	case errors.Is(err, ErrBegunAnew):
		return false, fmt.Errorf("%w: %w", ErrTxnForgotten, err)
	case err != nil:
		return false, err
	}
	commit := c.Reply.Results[0].Count == 1
	if !commit && c.Reply.Clock >= ref.Until.Add(OutcomeStays) {
		return false, ErrTxnForgotten
	}
	err = r.txns.Finish(ctx, ref, commit)
	return commit, err
}
