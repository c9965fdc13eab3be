package grid

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/constraint"
	"github.com/spacegrid/spacegrid/grid/internal/judge"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/internal/txqueue"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/encoding/waitrule"
	"github.com/spacegrid/spacegrid/internal/entry/private"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

// A transaction whose writes the database might refuse has them decided there before it commits: see package judge. Only the
// retry loop of Transact does that. A run on any other route is discarded, and its call goes on to that loop.

// errOwnCommit ends a step of a pipeline, which its port then runs alone.
var errOwnCommit = errors.New("grid: a transaction that waits for the database shares no commit")

// unnamedConstraint stands in a refusal for a name that the database has not told.
const unnamedConstraint = "unnamed"

// A transaction whose proposal meets a lock in the database runs again with exponential backoff, until lockPatience has passed.
// During a pause it has no place in any queue, so it delays nobody.
const (
	lockPatience = 2 * time.Second
	lockPause    = 50 * time.Millisecond
	lockPauseMax = 500 * time.Millisecond
)

// lockWait is the state of that backoff, which the runs of a transaction pass on. It is zero until one has met a lock.
type lockWait struct {
	until time.Time
	pause time.Duration
	// due says that the last run has met one.
	due bool
}

// extend notes that a run has met a lock, and reports whether there is time for another.
func (w *lockWait) extend(now time.Time) bool {
	if w.until.IsZero() {
		w.until = now.Add(lockPatience)
	}
	w.pause = min(max(2*w.pause, lockPause), lockPauseMax, w.until.Sub(now))
	w.due = w.pause > 0
	return w.due
}

// await makes the pause that is due, if any.
func (w *lockWait) await(ctx context.Context) {
	if w.due {
		w.due = false
		backoff.Pause(ctx, w.pause)
	}
}

// txVerdict is the state of a run that waits for the database.
type txVerdict struct {
	// reader is the source of the tables that decide, and cause the space and the constraint that the run waits for.
	reader     *space.Source
	cause      *space.Definition
	constraint string
	token      []byte
	// cascades says that a delete waits, so the database may delete or change other rows with it.
	cascades bool
	// swaps says that it waits only because unique values change rows.
	swaps bool
	// approval is nil until the database has accepted the writes.
	approval *judge.Approval
}

// WaitForDatabase makes the transaction commit only if the database accepts its writes to tables, and return once they are in
// them. A table with WaitForDatabase in its unit's Config does that by itself where it is needed. Call it for a write that must not
// be rejected later, as one to a shared table can be.
//
// The database's refusal is a [*ConstraintError]. While the database is away, the transaction fails with ErrUnavailable. Nothing is
// changed in either case. It has no effect on a transaction that writes no table, and needs a grid at level 25.
func (tx *Tx) WaitForDatabase() { tx.asksVerdict = true }

// requireVerdict follows the check of the constraints. It finds out whether the run must wait, and discards it if it cannot here.
func (tx *Tx) requireVerdict() error {
	if tx.verdict != nil {
		return nil
	}
	v, err := tx.verdictNeeded()
	if v == nil || err != nil {
		return err
	}
	s := tx.source.asGrid()
	local, _ := tx.source.(*groupSource)
	switch _, isStep := tx.source.(*stepSource); {
	case tx.source.level() < space.LevelIndexChecks:
		return cannotWait(fmt.Sprintf("needs a grid at level %d", space.LevelIndexChecks), "upgrade all members, then run spacegrid upgrade finish")
	case isStep, local != nil && local.forPort():
		return errOwnCommit
	case local != nil && local.confined():
		return cannotWait("cannot be a part of a scatter", "write the entry in a method")
	case s == nil || !s.inTransact:
		tx.broken = rpc.ErrOtherGroup
		return tx.broken
	}
	v.token = make([]byte, tokenBytes)
	rand.Read(v.token)
	first := tx.order[slices.IndexFunc(tx.order, v.decides)]
	first.place.Note, tx.verdict = first.place.Note.Proposing(v.token), v
	return nil
}

// verdictNeeded returns nil if the grid knows that the database will accept the writes.
func (tx *Tx) verdictNeeded() (v *txVerdict, _ error) {
	var few [4]constraint.Change
	changes := few[:0]
	for _, x := range tx.order {
		if !x.table || !x.written && !x.acks() || x.def.Source.ReadOnly || !tx.asksVerdict && private.Space.Waits(&x.def.Source).IsZero() {
			continue
		}
		if err := tx.readReplaced(x); err != nil {
			return nil, err
		}
		w := waitrule.Write{Before: x.before, After: x.left(), Recreated: x.place.Deleted != 0, NullIfAbsent: x.nullIfAbsent}
		name, waits := private.Space.Waits(&x.def.Source).Awaits(&w)
		switch {
		case !waits && (!tx.asksVerdict || !x.changesRow()):
		case v == nil:
			v = &txVerdict{reader: &x.def.Source, cause: x.def, constraint: name}
		case v.reader.Number != x.def.Source.Number:
			return nil, cannotWait(fmt.Sprintf("writes tables of the readers %s and %s", v.reader.Reader, x.def.Source.Reader),
				"give the tables to one reader, or split the transaction")
		}
		if waits && w.After == nil {
			v.cascades = true
		}
		changes = append(changes, constraint.Change{Def: x.def, Key: x.entry.Key, Before: w.Before, After: w.After})
	}

	// A transaction that waits already has its swaps decided with its other writes.
	if v == nil {
		if def, name := constraint.Swapped(changes); def != nil {
			v = &txVerdict{reader: &def.Source, cause: def, constraint: "swaps under " + name, swaps: true}
		}
	}
	return v, nil
}

func cannotWait(problem, hint string) error {
	return &space.Error{Code: space.CodeInvalid, Detail: "a transaction that waits for the database " + problem, Hint: "nothing was changed; " + hint}
}

// nullIfAbsent reports whether a field has a column without a default.
func (x *txEntry) nullIfAbsent(field string) bool {
	return private.Space.Declares(x.def, field) && !isComputed(x.def, field)
}

func (x *txEntry) changesRow() bool {
	return (x.written || x.acks()) && (x.before != nil || x.left() != nil)
}

// decides reports whether an entry is a part of the proposal.
func (v *txVerdict) decides(x *txEntry) bool {
	return x.table && x.def.Source.Number == v.reader.Number && x.changesRow()
}

// awaitVerdict blocks until the database has accepted the writes of a run that must wait. The run must then end with endVerdict.
func (s *gridSource) awaitVerdict() error {
	tx, v := &s.tx, s.tx.verdict
	if v == nil || v.approval != nil {
		return nil
	}
	q, err := s.propose()
	if err == nil {
		err = s.takeTurn()
	}
	if err != nil {
		return tx.failed(err)
	}
	approval, objection, err := judge.Ask(tx.ctx, s.g.unguarded, q)
	if v.approval = approval; objection != nil {
		return s.errorOf(objection) // a call is told at once, and not retried until its deadline
	}
	return tx.failed(err)
}

// propose returns the request for the run's verdict.
func (s *gridSource) propose() (*judge.Request, error) {
	tx, v := &s.tx, s.tx.verdict
	for _, x := range tx.order {
		if x.table && x.written && x.def.Source.Number == v.reader.Number {
			if err := tx.readReplaced(x); err != nil {
				return nil, err
			}
		}
	}
	tx.completePlaces()
	q := &judge.Request{Reader: v.reader.Number, Cause: judge.Cause{Space: v.cause.ID, Constraint: v.constraint}, Proposal: source.Proposal{Token: v.token}}
	q.Again = !s.locked.until.IsZero()
	for _, x := range tx.order {
		if v.decides(x) {
			q.Inexact = q.Inexact || x.acks() || x.job != nil && (x.job.version != 0 || x.job.waiting != nil)
			q.Writes = append(q.Writes, source.ProposedWrite{
				Partition: x.partition, Space: x.key.space, Key: x.entry.Key, Before: x.before, After: x.left(), Version: x.version, Place: x.place.Append(nil),
			})
		}
	}
	if who := access.From(tx.ctx); who != nil {
		return q, judge.Permit(new(who.Checker(s.g.unguarded.State())), &q.Proposal)
	}
	return q, nil
}

// takeTurn does the waiting in a queue that the commit would do, since all other proposals wait for that commit. The database
// must also have the writes that the run has read.
func (s *gridSource) takeTurn() error {
	keys := make([]txqueue.Key, len(s.tx.order))
	for i, x := range s.tx.order {
		keys[i] = x.key.inQueue()
	}
	if err := s.queue.AwaitTurn(s.tx.ctx, keys); err != nil {
		return err
	}
	defer s.queue.Bypass(true)
	return s.queueError(s.queue.AwaitCommitted(s.tx.ctx))
}

// errorOf returns the error of a run whose writes the database has not taken.
func (s *gridSource) errorOf(o *source.Objection) error {
	v := s.tx.verdict
	switch o.Kind {
	case source.Refused:
		broken := space.ConstraintError(o.Constraint)
		broken.Space, broken.Name = cmp.Or(broken.Space, v.cause.Name), cmp.Or(broken.Name, unnamedConstraint)
		if v.swaps {
			return private.Space.Because(&broken, "the database refuses the transaction, in which rows exchange unique values: %s; "+
				"make the constraint DEFERRABLE, or move one row to a free value in a transaction of its own first", o.Reason)
		}
		return private.Space.Because(&broken, "the database refuses the transaction: %s", o.Reason)
	case source.Outdated:
		s.tx.conflict = &space.Error{Code: space.CodeConflict, Detail: o.Reason}
		return s.tx.failed(s.tx.conflict)
	case source.Locked:
		err := v.undecided(o, "try again later")
		if !s.locked.extend(time.Now()) {
			return err
		}
		s.tx.conflict, s.writer = err, true
		return s.tx.failed(err)
	default:
		return v.undecided(o, "try again later (spacegrid doctor shows the cause)")
	}
}

func (v *txVerdict) undecided(o *source.Objection, hint string) error {
	return &space.Error{
		Code:   space.CodeUnreachable,
		Detail: fmt.Sprintf("the transaction needs a verdict that the database of reader %s cannot give now: %s", v.reader.Reader, o.Reason),
		Hint:   "nothing was changed; " + hint,
	}
}

// endVerdict tells the host how an approved run has ended, and returns the run's error.
func (s *gridSource) endVerdict(err error) error {
	v := s.tx.verdict
	if v == nil || v.approval == nil {
		return err
	}
	outcome := judge.Aborted
	switch {
	case err == nil:
		outcome = judge.Committed
	case errors.Is(err, ErrIndeterminate):
		outcome = judge.Unknown
	}
	if err = cmp.Or(err, v.approval.End(s.tx.ctx, outcome)); err == nil && v.cascades {
		s.awaitCascades()
	}
	return err
}

// cascadePatience limits how long the answer to a delete waits for the entries to follow the database's cascades.
const cascadePatience = 2 * time.Second

// awaitCascades gives the caller read-your-writes for the cascades that only the database carries out. Otherwise its next
// insert could be refused for an entry whose row is gone. The transaction has committed, so a failure here is not its own.
func (s *gridSource) awaitCascades() {
	patience := cascadePatience
	if deadline, ok := s.tx.ctx.Deadline(); ok {
		patience = min(patience, time.Until(deadline)/2)
	}
	ctx, cancel := context.WithTimeout(context.Background(), patience) // without the user, who needs no right to the reader
	defer cancel()
	if reader := s.tx.verdict.reader.Reader; s.g.FlushSink(ctx, reader) == nil {
		_, _ = s.g.awaitCaughtUp(ctx, reader)
	}
}
