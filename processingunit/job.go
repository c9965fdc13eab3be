package processingunit

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/jobstate"
)

// unfitPause is how long an entry stays hidden after a worker failed to decode it.
const unfitPause = time.Second

// Job is one attempt at a piece of work. The job is done if its function returns nil, and is
// retried after an error or a panic. The function's context is cancelled on timeout, when the unit
// stops, or when the worker learns that it has lost the claim.
type Job[T any] struct {
	Value    T
	Attempts int // earlier attempts that failed or whose process died

	space *grid.Space[T] // nil for a schedule
	core  jobCore
}

// jobCore is the part of a [Job] that does not depend on its type, so that it is compiled once.
type jobCore struct {
	id    string
	g     *grid.Grid
	claim *grid.Claim
	// next returns the value that replaces the entry when the job is done. If next is nil, the entry
	// is removed.
	next func() ([]byte, error)
	// onRelease is applied to the entry if the attempt fails.
	onRelease []grid.ChangePart
	// interruption records the previous attempt, if that has no record. It is applied if this one ends without
	// being counted, so that the job does not run alone again.
	interruption []grid.ChangePart
	// undone is the reason for the undo of a saga, if this job is the last step of that undo.
	undone string
	// settling means that the job itself may have ended the claim; settled means that it has.
	settling, settled atomic.Bool
	snoozed           atomic.Bool
}

// ID identifies the job, and is the same in every attempt and process. Pass it as the idempotency
// key to the services that the job calls. It consists of the space and the entry's key, so distinct
// jobs need distinct keys, even if they do not overlap in time.
func (j *Job[T]) ID() string { return j.core.id }

// Done completes the job and commits effect in the same transaction, over any partitions: see
// grid.Grid.Transact. Only one attempt of a job can succeed in Done; the others get grid.ErrFenced.
// effect may be run several times, and may be nil. Return Done's result from the job's function.
func (j *Job[T]) Done(ctx context.Context, effect func(tx *grid.Tx) error) error {
	return j.core.done(ctx, effect)
}

func (j *jobCore) done(ctx context.Context, effect func(tx *grid.Tx) error) error {
	return j.settle(func() error {
		return j.g.Transact(ctx, func(tx *grid.Tx) error {
			err := tx.Ack(j.claim)
			if err == nil && effect != nil {
				err = effect(tx)
			}
			if err != nil || j.next == nil {
				return err
			}
			value, err := j.next()
			if err != nil {
				return err
			}
			return tx.Write(j.claim.Space, grid.Entry{Key: j.claim.Entry.Key, Value: value, Kind: grid.Fields, Lease: grid.Forever})
		})
	})
}

// Snooze releases the job without counting an attempt. It is redelivered after d, at most an hour
// later, and immediately after a cold start. A job that waits for a point in time must therefore
// check the clock on every delivery. Return Snooze's result from the job's function.
func (j *Job[T]) Snooze(ctx context.Context, d time.Duration) error { return j.core.snooze(ctx, d) }

func (j *jobCore) snooze(ctx context.Context, d time.Duration) error {
	j.snoozed.Store(true)
	return j.settle(func() error {
		o := grid.NackOptions{Delay: min(max(d, 0), space.MaxClaimLease), Uncounted: true}
		err := j.claim.Nack(ctx, o, j.interruption...)
		if len(j.interruption) > 0 && refusesChanges(err) {
			err = j.claim.Nack(ctx, o)
		}
		return err
	})
}

func (j *jobCore) settle(end func() error) error {
	j.settling.Store(true)
	err := end()
	if err == nil {
		j.settled.Store(true)
	}
	return err
}

// run makes one attempt, then acks or nacks the claim. It returns once the code has returned or the
// unit stops.
func (j *jobCore) run(w *worker, code func(context.Context) error) {
	w.awaitReturn(j.attempt(w, code))
}

// attempt is run without the wait for code that has been abandoned. The channel is closed once the code has returned.
func (j *jobCore) attempt(w *worker, code func(context.Context) error) <-chan struct{} {
	ctx, cancel := context.WithCancelCause(w.working)
	defer cancel(nil)
	release := w.keepAlive(j.claim, func(err error) {
		if !j.settling.Load() {
			cancel(err)
		}
	})
	id := j.id // a saga extends j.id on the code's goroutine
	returned, err := w.attempt(ctx, id, func(ctx context.Context) error {
		err := code(ctx)
		switch {
		case err != nil || j.settled.Load():
		case j.settling.Load():
			return errors.New("processingunit: Done or Snooze has failed, and the function has not returned the error")
		default:
			err = j.done(ctx, nil)
		}
		if err == nil && j.undone != "" && !j.snoozed.Load() {
			return undoneError(j.undone)
		}
		return err
	})
	release()
	switch {
	case j.settled.Load():
	case errors.Is(err, errStopped):
		w.releaseClaim(j.claim, grid.NackOptions{Uncounted: true})
	case isUnfit(err):
		w.releaseClaim(j.claim, grid.NackOptions{Uncounted: true, Delay: unfitPause}, j.interruption...)
	default:
		w.failClaim(j.claim, id, err, j.onRelease)
	}
	return returned
}

// decode fills v from an entry, without the fields that are reserved for workers.
func decode(e grid.Entry, v any) error {
	if e.Kind != grid.Fields {
		return unfitError{grid.ErrWrongKind}
	}
	if err := grid.Unmarshal(jobstate.Strip(e.Value), v); err != nil {
		return unfitError{err}
	}
	return nil
}

// decodeIn is decode for an entry of a space, which knows the stored names of renamed fields.
func decodeIn[T any](s *grid.Space[T], e grid.Entry) (v T, err error) {
	if e.Kind != grid.Fields {
		return v, unfitError{grid.ErrWrongKind}
	}
	if _, empty := any(v).(struct{}); empty { // the jobs of OnRejected, whose space is not opened
		return v, nil
	}
	e.Value = jobstate.Strip(e.Value)
	if v, err = s.Decode(e); err != nil {
		return v, unfitError{err}
	}
	return v, nil
}
