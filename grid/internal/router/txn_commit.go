package router

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/keylock"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

const (
	// minPrepareLease is how long participants wait for the outcome before they abort a transaction, and
	// so about how long a dead coordinator keeps its keys locked. A coordinator whose transactions are slow
	// asks for leaseFactor times their duration instead, up to TxnTime.
	minPrepareLease = 400 * time.Millisecond
	leaseFactor     = 4
	// durationDecay is the share of the recent duration that is forgotten with each transaction.
	durationDecay = 8
)

// newID returns the ID of a transaction: the owner of its locks, if it has any.
func (t *Coordinator) newID(ctx context.Context) space.TxnID {
	if owner := keylock.Owner(ctx); owner != (space.TxnID{}) {
		return owner
	}
	return space.TxnID{Session: t.r.mu.session, Number: t.number.Add(1)}
}

// maxCommitOps returns the limit on the operations of a command that prepares or commits.
func (r *Router) maxCommitOps() int {
	if r.State().Level < space.LevelOnePhase {
		return space.MaxOps
	}
	return space.MaxCommitOps
}

// commitOne commits a transaction within one partition.
func (t *Coordinator) commitOne(ctx context.Context, p *TxnPart) error {
	if t.r.State().Level < space.LevelSnapshots || len(p.Ops) >= t.r.maxCommitOps() || onlyChecks(p) {
		c := &Call{Partition: p.Partition, Ops: p.Ops, Once: true}
		t.r.Do(ctx, []*Call{c})
		p.Results = c.Reply.Results
		return Failure(c)
	}
	// As a commit, the command does not wait behind a lock whose holder is about to invalidate its reads.
	return t.commitAtHome(ctx, &Call{Partition: p.Partition}, space.Op{Txn: t.newID(ctx)}, p)
}

// commitAtHome sends the command that validates, decides and installs a part. first has the fields that
// describe the transaction.
func (t *Coordinator) commitAtHome(ctx context.Context, c *Call, first space.Op, p *TxnPart) error {
	first.Code, first.Flags = space.OpPrepare, space.FlagCommit
	c.Ops, c.Once = append(append(make([]space.Op, 0, 1+len(p.Ops)), first), p.Ops...), true
	t.r.Do(ctx, []*Call{c})
	err := Failure(c)
	switch {
	case errors.Is(err, ErrBegunAnew) && !errors.Is(err, rpc.ErrIndeterminate):
		return fmt.Errorf("%w: %w", rpc.ErrUnavailable, err)
	case c.Err != nil:
	case len(c.Reply.Results) == len(c.Ops) && !errors.Is(err, errUnprepared):
		p.Results = c.Reply.Results[1:]
	case c.Reply.Code == space.CodeAborted: // by a participant that gave up, or in an attempt that met a lock
		return ErrTxnTooSlow
	}
	return err
}

// decideLast prepares all parts but the first, and then commits that one in the home partition together
// with the decision (the last-agent optimization). It returns the participants that are left to finish.
func (t *Coordinator) decideLast(ctx context.Context, ref TxnRef, parts []*TxnPart) (prepared TxnRef, err error) {
	return t.decideAfter(ctx, ref, ref.of(parts[1:]), parts[1:], parts[0])
}

// decideAfter is decideLast if only some of the participants are yet to be prepared.
func (t *Coordinator) decideAfter(ctx context.Context, ref, participants TxnRef, unprepared []*TxnPart, home *TxnPart) (TxnRef, error) {
	defer t.observe(time.Now())
	if err := t.prepare(ctx, ref, unprepared, t.prepareLease()); err != nil {
		return participants, err
	}
	first := space.Op{Txn: ref.ID, Home: ref.Home, Target: uint64(ref.Until), Value: space.AppendPartitions(nil, participants.Partitions)}
	return participants, t.commitAtHome(ctx, &Call{Partition: ref.Home, in: ref.Histories[0]}, first, home)
}

// prepareLease returns how long participants wait for the outcome.
func (t *Coordinator) prepareLease() time.Duration {
	return min(max(leaseFactor*time.Duration(t.recent.Load()), minPrepareLease), TxnTime)
}

// observe records the time from a transaction's prepare to its decision, which has just ended.
func (t *Coordinator) observe(began time.Time) {
	recent := time.Duration(t.recent.Load())
	t.recent.Store(int64(max(time.Since(began), recent-recent/durationDecay)))
}

// decideApart prepares all parts, and then records the decision with a command of its own. It is for
// grids below space.LevelSnapshots.
func (t *Coordinator) decideApart(ctx context.Context, ref TxnRef, parts []*TxnPart) (prepared TxnRef, err error) {
	if err := t.Prepare(ctx, ref, parts); err != nil {
		return ref, err
	}
	commit, err := t.Decide(ctx, ref)
	if err == nil && !commit {
		err = ErrTxnTooSlow
	}
	return ref, err
}

// onlyChecks reports whether a part only validates reads of entries that exist, or searches, and fits into
// an ordinary command.
func onlyChecks(p *TxnPart) bool {
	return len(p.Ops) <= space.MaxOps && !slices.ContainsFunc(p.Ops, func(o space.Op) bool {
		return o.Code != space.OpCheckMatch && (o.Code != space.OpCheck || o.Match == 0)
	}) && !hasCountCheck(p)
}

// hasCountCheck reports whether a part validates a search by its number of matches. As with an absent entry, that says
// nothing about the time before the check.
func hasCountCheck(p *TxnPart) bool {
	for i := range p.Ops {
		if private.Space.Counts(&p.Ops[i]) {
			return true
		}
	}
	return false
}

// validate runs the checks of all parts concurrently, without locks. Versions never repeat, so each read
// held from when it was made until its check, and all of them held when validate was called. A check
// also fails if a prepared transaction is about to change the entry. That an entry is absent proves
// nothing about the time in between, so such reads need two-phase commit.
func (t *Coordinator) validate(ctx context.Context, parts []*TxnPart) error {
	calls := make([]*Call, len(parts))
	for i, p := range parts {
		calls[i] = &Call{Partition: p.Partition, Ops: p.Ops, Once: true}
	}
	t.r.Do(ctx, calls)
	for i, c := range calls {
		parts[i].Results = c.Reply.Results
		if err := Failure(c); errors.Is(err, rpc.ErrIndeterminate) {
			return fmt.Errorf("%w: %w", rpc.ErrUnavailable, rpc.WithoutDoubt(err))
		} else if err != nil {
			return err
		}
	}
	return nil
}
