package grid

import (
	"errors"
	"fmt"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/internal/typed"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/entry/jobstate"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

// jobFeature names Cancel and Reschedule in errors.
const jobFeature = "moving or cancelling a job in a transaction"

var errNoJobs = &space.Error{Code: space.CodeInvalid, Detail: jobFeature + " needs a method or Transact", Hint: "the job is unchanged"}

// txJob is what a transaction knows of an entry as a job. Reads do not find a delayed entry, so its txEntry is absent,
// and this type holds the rest.
type txJob struct {
	// searched says that the transaction has looked for a hidden entry, which the commit validates. version is that
	// of the delayed entry that it has found, or 0.
	searched bool
	version  space.Seq
	// waiting is the delayed entry, including the transaction's own writes, or nil. delay applies if it is written.
	waiting *Entry
	delay   time.Duration
	// cancelled makes a later write of the key a new job, without the attempts of the stored one.
	cancelled bool
	// afterStored says that the job is to wait until the transaction is in the tables.
	afterStored bool
}

// jobSource is a source that reaches hidden entries.
type jobSource interface {
	// findHidden asks the leader for an entry that a read has not found.
	findHidden(x *txEntry) (rpc.FoundJob, error)
	// wall returns the time by which jobs are due.
	wall() time.Time
}

// Cancel removes a job as part of the transaction, whether it is ready or delayed: snoozed, rescheduled, or waiting for
// a retry. [Tx.Read], [Tx.Take], [Tx.Change] and [Tx.Delete] do not find a delayed one.
//
// Cancel returns ErrNotFound if there is no such job, and ErrClaimed while a worker runs it. After either the transaction
// may continue. The commit validates that there is no job, but not that it is still running. Cancel needs
// [space.LevelJobs].
func (tx *Tx) Cancel(spaceName string, key []byte) error {
	x, _, err := tx.findJob(spaceName, key)
	if err != nil {
		return err
	}
	tx.placeRemoval(x)
	x.entry, x.present, x.written, x.deleted, x.elements = Entry{Key: x.entry.Key}, false, true, true, nil
	x.job.waiting, x.job.cancelled, x.job.afterStored = nil, true, false
	return nil
}

// Reschedule makes a job that is ready or delayed due at the given time, or at once if that has passed, as part of the
// transaction. parts, if there are any, change its value as in [Tx.Change]. The job keeps its attempts, its lease and its
// position. After [Tx.Write] of a new key, Reschedule adds a job that is delayed from the start.
//
// A time that lies ahead is recorded in the entry's field _due, by which a unit's workers keep it beyond the longest delay
// of an hour, and over a cold start. An entry of bytes can wait for an hour at most. A job of [Tx.WriteAfterStored] still waits
// for its tables.
//
// Reschedule fails as [Tx.Cancel] does, or with the error of a change. The job is then unchanged.
func (tx *Tx) Reschedule(spaceName string, key []byte, at time.Time, parts ...ChangePart) error {
	return tx.reschedule(spaceName, key, at, func() error {
		if len(parts) == 0 {
			return nil
		}
		_, err := tx.change(spaceName, key, typed.UntypedKeyField, parts)
		return err
	})
}

// Cancel removes the job under a key, also if it is delayed: see [Tx.Cancel].
func (v TxSpace[T]) Cancel(key any) error {
	return v.s.core().in(v.tx).cancel(key)
}

func (v txSpaceCore) cancel(key any) error {
	k, err := v.s.key(key)
	if err != nil {
		return err
	}
	return v.tx.Cancel(v.s.def.Name, k)
}

// Reschedule makes the job under a key due at the given time, and applies the changes, if any: see [Tx.Reschedule].
func (v TxSpace[T]) Reschedule(key any, at time.Time, parts ...ChangePart) error {
	return v.s.core().in(v.tx).reschedule(key, at, parts)
}

func (v txSpaceCore) reschedule(key any, at time.Time, parts []ChangePart) error {
	k, err := v.s.key(key)
	if err != nil {
		return err
	}
	return v.tx.reschedule(v.s.def.Name, k, at, func() error {
		if len(parts) == 0 {
			return nil
		}
		_, err := v.tx.change(v.s.def.Name, v.s.keyArgument(key), v.s.codec.KeyField, v.s.checked(parts))
		return err
	})
}

// reschedule implements Reschedule. The job is an ordinary entry of the transaction while change runs.
func (tx *Tx) reschedule(spaceName string, key []byte, at time.Time, change func() error) error {
	x, jobs, err := tx.findJob(spaceName, key)
	if err != nil {
		return err
	}
	before, job := *x, *x.job
	if job.waiting != nil {
		x.entry, x.present = *job.waiting, true
	}
	delay := at.Sub(jobs.wall())
	var value []byte
	if err = change(); err == nil {
		value, err = markDue(&x.entry, at, delay)
	}
	if awaits := jobstate.AwaitsOf(x.fields()); awaits != nil && err == nil { // it goes on waiting for the tables
		awaits.Due, delay = at, space.MaxClaimLease
		value, err = awaits.In(value)
	}
	if err != nil {
		*x, *x.job = before, job
		return err
	}
	x.lease, x.keepsLease = tx.leaseKept(x)
	e := Entry{Key: x.entry.Key, Value: value, Kind: x.entry.Kind, Deadline: x.entry.Deadline}
	if tx.put(x, e); delay > 0 {
		x.entry, x.present = Entry{Key: e.Key}, false
		x.job.waiting, x.job.delay = &e, min(delay, space.MaxClaimLease)
	}
	return tx.source.checkLimits()
}

// markDue returns the value of a job that is due at a time, which is delay from now.
func markDue(e *Entry, at time.Time, delay time.Duration) ([]byte, error) {
	switch {
	case at.Year() > 9999:
		return nil, private.Space.Unfit(&space.Error{Code: space.CodeInvalid, Detail: fmt.Sprintf("%v is after the year 9999", at), Hint: "the job is unchanged"})
	case e.Kind != Fields && delay > space.MaxClaimLease:
		return nil, &space.Error{
			Code: space.CodeInvalid, Detail: fmt.Sprintf("job %q can wait for an hour at most", e.Key), Hint: "it is unchanged; only an entry of fields can record a later time",
		}
	case e.Kind != Fields:
		return e.Value, nil
	case delay > 0:
		return msgp.SetField(nil, e.Value, jobstate.DueField, msgp.AppendTime(nil, at))
	}
	return msgp.UnsetField(nil, e.Value, jobstate.DueField)
}

// findJob returns the transaction's view of a job that is ready or delayed, and the source of jobs.
func (tx *Tx) findJob(spaceName string, key []byte) (x *txEntry, jobs jobSource, err error) {
	x, err = tx.touch(spaceName, key)
	if err == nil {
		jobs, err = tx.source.jobs()
	}
	if err == nil && x.job == nil {
		err = tx.fetchJob(jobs, x)
	}
	switch {
	case errors.Is(err, ErrClaimed):
		return nil, nil, &space.Error{
			Code: space.CodeClaimed, Detail: fmt.Sprintf("job %q of queue %q is running", key, spaceName), Hint: "it is unchanged; try again when the attempt has ended",
		}
	case err != nil:
		return nil, nil, err
	case !x.present && x.job.waiting == nil:
		return nil, nil, &space.Error{Code: space.CodeNotFound, Detail: fmt.Sprintf("queue %q has no job %q", spaceName, key)}
	case x.entry.Kind.IsStructure():
		return nil, nil, ErrWrongKind
	}
	return x, jobs, nil
}

// fetchJob reads an entry, looks for a hidden one if there is none, and sets x.job.
func (tx *Tx) fetchJob(jobs jobSource, x *txEntry) error {
	looked := x.looked
	if !looked {
		if err := tx.source.fetch(x, false); err != nil {
			return err
		}
	}
	if x.stored || x.speculative || x.acks() {
		x.job = &txJob{}
		return nil
	}
	found, err := jobs.findHidden(x)
	switch {
	case err != nil:
		return err
	case found.State == space.JobRunning:
		x.looked = looked // a claimed entry cannot be locked, so a read of it would keep the transaction from being prepared
		return ErrClaimed
	case found.Exists && found.State == space.JobReady: // it has come since the read
		return tx.markConflict()
	}
	if x.job = (&txJob{searched: true, version: found.Entry.Version}); found.Exists && !x.written {
		x.job.waiting = &Entry{Key: x.entry.Key, Value: found.Entry.Value, Kind: found.Entry.Kind}
		x.checked = x.left()
	}
	return nil
}

func (s *groupSource) jobs() (jobSource, error) {
	switch {
	case s.member == nil:
		return nil, errNoJobs
	case s.level() < space.LevelJobs:
		return nil, &space.Error{
			Code: space.CodeInvalid, Detail: fmt.Sprintf("%s needs a grid at level %d", jobFeature, space.LevelJobs),
			Hint: "the job is unchanged; upgrade all members, then run spacegrid upgrade finish",
		}
	}
	return s, nil
}

func (s *groupSource) wall() time.Time { return s.member.Wall() }

func (s *groupSource) findHidden(x *txEntry) (found rpc.FoundJob, err error) {
	found, s.tx.broken = s.view.FindJob(x.partition, x.key.space, x.entry.Key)
	return found, s.tx.broken
}

func (s *gridSource) jobs() (jobSource, error) {
	return s, s.tx.failed(s.g.needLevel(s.tx.ctx, space.LevelJobs, jobFeature))
}

func (s *gridSource) wall() time.Time { return s.g.Wall() }

func (s *gridSource) findHidden(x *txEntry) (found rpc.FoundJob, err error) {
	call := &cluster.Call{Partition: s.g.partitionOf(x.key.space, x.entry.Key)}
	for state := range space.JobDelayed + 1 {
		call.Ops = append(call.Ops, space.Op{Code: space.OpReadJobs, Space: x.key.space, Key: x.entry.Key, Target: uint64(state)})
	}
	if s.g.router.Do(s.tx.ctx, []*cluster.Call{call}); call.Err == nil {
		call.Err = call.Reply.Err()
	}
	switch {
	case errors.Is(call.Err, ErrLocked):
		s.tx.conflict = call.Err
	case errors.Is(call.Err, ErrIndeterminate): // a read has no effect
		call.Err = fmt.Errorf("%w: look for job %q: %s", ErrUnavailable, x.entry.Key, call.Err.Error())
	}
	for state, r := range call.Reply.Results {
		if len(r.Entries) > 0 {
			found = rpc.FoundJob{Entry: r.Entries[0], State: space.JobState(state), Exists: true}
		}
	}
	return found, s.tx.failed(call.Err)
}

// appendJobWrite is appendWrite for an entry that the transaction has used as a job, and written.
func (x *txEntry) appendJobWrite(ops []space.Op) []space.Op {
	on := func(code space.OpCode) space.Op { return space.Op{Code: code, Space: x.key.space, Key: x.entry.Key} }
	job, left := x.job, *x
	if left.job, left.stored = nil, x.stored || job.version != 0; job.waiting != nil {
		left.entry, left.present = *job.waiting, true
	}
	if job.version != 0 {
		ops = append(ops, on(space.OpWake))
	}
	if job.cancelled && left.stored && left.present {
		ops = append(ops, on(space.OpTake))
		ops[len(ops)-1].Target = x.mark
	}
	if ops = left.appendWrite(ops, true); job.waiting != nil {
		ops = append(ops, on(space.OpDelay))
		ops[len(ops)-1].Lease = job.delay
	}
	return ops
}

// auxiliary reports whether an operation only prepares or completes the write of a job, and so has no place of its own.
func (x *txEntry) auxiliary(o *space.Op) bool {
	return o.Code == space.OpWake || o.Code == space.OpDelay || x.job != nil && x.elements == nil && o.Code == space.OpTake && (x.present || x.job.waiting != nil)
}
