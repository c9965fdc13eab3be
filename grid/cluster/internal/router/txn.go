package router

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/backoff"
)

const (
	// TxnTime bounds a transaction over several partitions from its first prepare
	// to its decision. After it participants ask the home partition, which then
	// does not commit it any more; so it is also how long keys stay locked when
	// their coordinator is gone. It is longer than a group takes to get a new
	// leader.
	TxnTime = 5 * time.Second
	// OutcomeStays is how long an outcome can be asked for at least after leaders
	// had to finish the transaction.
	OutcomeStays = 10 * time.Minute
	// settledPause is the longest pause before it is looked again whether an entry that a
	// transaction is about to change has been changed.
	settledPause = 10 * time.Millisecond
)

// TxnPart is what a transaction does in one partition.
type TxnPart struct {
	Partition space.PartitionID
	Ops       []space.Op
	// Results is what came of Ops, once the transaction is committed. Versions of
	// what was written are there only if it had one part; such a one also says here which
	// operation has aborted it.
	Results []space.Result
}

// TxnRef names a transaction over several partitions, for [Router.TxnStatus].
type TxnRef struct {
	ID         space.TxnID
	Home       space.PartitionID
	Until      space.Time // on the home's clock: not committed from then on
	Partitions []space.PartitionID
	// Histories are those of Partitions in which the transaction means anything: a
	// partition that begins another from its store knows nothing of what was prepared.
	// Empty: any.
	Histories []space.History
}

// historyOf returns the history of a partition, zero for any.
func (ref *TxnRef) historyOf(p space.PartitionID) (h space.History) {
	if i := slices.Index(ref.Partitions, p); i >= 0 && i < len(ref.Histories) {
		h = ref.Histories[i]
	}
	return h
}

// TxnUnknownError is returned when what became of a transaction could not be
// found out in time, or when it is committed and not yet in force everywhere. It
// is an ErrIndeterminate; [Router.TxnStatus] tells.
type TxnUnknownError struct {
	Ref    TxnRef
	Reason error
}

// Error says why the outcome is unknown.
func (e *TxnUnknownError) Error() string {
	return fmt.Sprintf("cluster: the outcome of the transaction is unknown (ask for its status): %v", e.Reason)
}

// Is makes the error an ErrIndeterminate, and nothing else that its reason may be: see
// indeterminate.
func (e *TxnUnknownError) Is(target error) bool { return target == rpc.ErrIndeterminate }

// ErrTxnTooSlow is returned when a transaction was not decided within TxnTime, for
// example because a partition was getting a new leader. It had no effect.
var ErrTxnTooSlow = errors.New("cluster: the transaction took too long and was given up (run it again)")

// ErrTxnForgotten is returned when a transaction's outcome is asked for so late
// that it is no longer kept.
var ErrTxnForgotten = errors.New("cluster: the outcome of the transaction is no longer kept (read to find out)")

// Transact carries out the operations of all parts, or none of them. It returns
// nil when they are in force, so that whoever reads afterwards sees them; a
// *space.Error if an operation was refused, of which CodeConflict, CodeLocked
// and CodeTrimmed ask for another try on new reads; an error that wraps
// ErrUnavailable, or ErrTxnTooSlow: then nothing was changed; or a
// *[TxnUnknownError]. It blocks until then or until ctx ends.
//
// One part is one command. Several are prepared at once, decided in the
// partition of the first part, and finished at once. If the caller's process
// dies on the way, the leaders of the partitions finish or give up.
func (r *Router) Transact(ctx context.Context, parts []*TxnPart) error {
	ctx, cancel := Bounded(ctx)
	defer cancel()
	switch n := len(parts); {
	case n == 0:
		return nil
	case n == 1:
		return r.transactOne(ctx, parts[0])
	case n > space.MaxParticipants:
		return &space.Error{Code: space.CodeTooLarge, Detail: fmt.Sprintf("a transaction over %d partitions", n), Hint: fmt.Sprintf("at most %d: give keys that belong together a common {tag}", space.MaxParticipants)}
	}
	ref, err := r.txns.Begin(ctx, parts)
	if err != nil {
		return err
	}
	if err := r.txns.Prepare(ctx, ref, parts); err != nil {
		// Nobody has proposed to commit, so nobody can any more: it is safe to give
		// up without the home. What is not reached asks there by itself.
		r.txns.GiveUp(ctx, ref)
		return err
	}
	commit, err := r.txns.Decide(ctx, ref)
	switch {
	case errors.Is(err, rpc.ErrIndeterminate):
		r.txns.Later(ref, AskLeft)
		return &TxnUnknownError{ref, err}
	case err != nil || !commit:
		r.txns.GiveUp(ctx, ref)
		if err == nil {
			err = ErrTxnTooSlow
		}
		return err
	}
	err = r.txns.Finish(ctx, ref, true)
	if errors.Is(err, ErrBegunAnew) {
		return &TxnUnknownError{ref, fmt.Errorf("it was committed, and may be lost where it was not in force yet: %w", err)}
	}
	if err != nil {
		r.txns.Later(ref, CommitLeft)
		return &TxnUnknownError{ref, fmt.Errorf("it is committed and will be in force everywhere shortly: %w", err)}
	}
	r.txns.Later(ref, SettleLeft)
	return nil
}

// GiveUp unlocks what was prepared for a transaction that is not committed, after
// the caller has gone if need be.
func (t *Coordinator) GiveUp(ctx context.Context, ref TxnRef) {
	if t.Finish(ctx, ref, false) != nil {
		t.Later(ref, AbortLeft)
	}
}

func (r *Router) transactOne(ctx context.Context, p *TxnPart) error {
	c := &Call{Partition: p.Partition, Ops: p.Ops, Once: true}
	r.Do(ctx, []*Call{c})
	p.Results = c.Reply.Results
	return Failure(c)
}

// Failure returns what went wrong with a call, on the way or there.
func Failure(c *Call) error {
	if c.Err != nil {
		return c.Err
	}
	return c.Reply.Err()
}

// ReadSettled reads an entry for a transaction. It waits while another one is about to change
// the entry, since what was read before that would not hold until the commit. If that lasts
// until ctx ends, it fails with space.ErrLocked.
func (r *Router) ReadSettled(ctx context.Context, get rpc.Get) (rpc.Found, error) {
	get.Settled = true
	l := &Lookup{Get: get}
	met := false
	for wait := backoff.Min; ; wait = min(2*wait, settledPause) {
		r.Read(ctx, rpc.Linearizable, []*Lookup{l})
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

// Begin names a transaction and fixes the end of its time.
func (t *Coordinator) Begin(ctx context.Context, parts []*TxnPart) (TxnRef, error) {
	home := parts[0].Partition
	clock, err := t.r.Clock(ctx, home)
	if err != nil {
		return TxnRef{}, err
	}
	ref := TxnRef{
		ID: space.TxnID{Session: t.r.mu.session, Number: t.next()}, Home: home, Until: clock.Add(TxnTime),
	}
	for _, p := range parts {
		h, err := t.r.history(ctx, p.Partition)
		if err != nil {
			return TxnRef{}, err
		}
		ref.Partitions, ref.Histories = append(ref.Partitions, p.Partition), append(ref.Histories, h)
	}
	return ref, nil
}

// history returns the history of a partition, as far as is known here.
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

// Prepare prepares all parts and returns nil if all are.
func (t *Coordinator) Prepare(ctx context.Context, ref TxnRef, parts []*TxnPart) error {
	ctx, cancel := context.WithTimeout(ctx, TxnTime)
	defer cancel()
	calls := make([]*Call, len(parts))
	for i, p := range parts {
		first := space.Op{Code: space.OpPrepare, Txn: ref.ID, Home: ref.Home, Target: uint64(ref.Until), Lease: TxnTime}
		calls[i] = &Call{Partition: p.Partition, in: ref.historyOf(p.Partition), Ops: append([]space.Op{first}, p.Ops...), Once: true}
	}
	t.r.Do(ctx, calls)
	for i, c := range calls {
		if err := Failure(c); err != nil {
			if errors.Is(err, rpc.ErrIndeterminate) || errors.Is(err, ErrBegunAnew) {
				// Prepared or not, it is not going to be committed.
				err = fmt.Errorf("%w: %w", rpc.ErrUnavailable, rpc.WithoutDoubt(err))
			}
			return err
		}
		parts[i].Results = c.Reply.Results[1:]
	}
	return nil
}

// Decide proposes to commit and returns what stands.
func (t *Coordinator) Decide(ctx context.Context, ref TxnRef) (commit bool, err error) {
	c := &Call{Partition: ref.Home, in: ref.historyOf(ref.Home), Ops: []space.Op{{
		Code: space.OpDecide, Flags: space.FlagCommit, Txn: ref.ID, Target: uint64(ref.Until),
		Value: space.AppendPartitions(nil, ref.Partitions),
	}}}
	t.doUntilKnown(ctx, []*Call{c})
	err = Failure(c)
	switch {
	case errors.Is(err, ErrBegunAnew) && !errors.Is(err, rpc.ErrIndeterminate):
		return false, fmt.Errorf("%w: %w", rpc.ErrUnavailable, err) // nobody has proposed to commit
	case err != nil:
		return false, err
	}
	return c.Reply.Results[0].Count == 1, nil
}

// Finish carries out or gives up what was prepared, wherever it still is. What is
// committed but was prepared in a history that is over may be lost: that is an error.
func (t *Coordinator) Finish(ctx context.Context, ref TxnRef, commit bool) error {
	calls := finishing(ref, commit)
	t.doUntilKnown(ctx, calls)
	return unfinished(calls)
}

// finishing returns the calls that finish a transaction, one for each partition. A commit
// has to hear of a partition that has begun anew: there it may be lost.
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

// unfinished returns what went wrong with calls that finish transactions. What is
// not prepared any more has been finished by somebody else.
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

// doUntilKnown carries out calls that may take effect any number of times, as those that
// decide and finish do: what is unknown is asked again until ctx ends.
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

// ask returns the call that asks the home what became of the transaction, and gives it up
// if that is not decided yet.
func (ref *TxnRef) ask() *Call {
	return &Call{Partition: ref.Home, Ops: []space.Op{{Code: space.OpDecide, Txn: ref.ID, Target: uint64(ref.Until)}}}
}

// TxnStatus reports whether a transaction is committed; if it is, it is in force
// everywhere when TxnStatus returns. A transaction that was not decided yet is
// given up. It can be asked for ten minutes at least; ErrTxnForgotten afterwards.
// It blocks until it knows or ctx ends.
func (r *Router) TxnStatus(ctx context.Context, ref TxnRef) (committed bool, err error) {
	ctx, cancel := Bounded(ctx)
	defer cancel()
	c := ref.ask()
	c.in = ref.historyOf(ref.Home) // another one may have forgotten that it is committed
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
