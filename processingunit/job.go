package processingunit

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
)

// unfitPause is how long an entry rests that a worker does not understand.
const unfitPause = time.Second

// Job is one attempt at a piece of work. If its function returns nil the job is done; after
// an error or a panic it is tried again. The function's context ends when its time is up, its
// unit stops, or it is known to have lost the job.
type Job[T any] struct {
	Value    T
	Attempts int // earlier ones that have failed, or whose process has died

	id    string
	g     *grid.Grid
	claim *grid.Claim
	// next returns the value that takes the entry's place when the job is done. Nil removes it.
	next func() ([]byte, error)
	// settling says that the claim may have ended by the job's own doing, settled that it has.
	settling, settled atomic.Bool
}

// ID names the job, the same in every attempt and every process. Give it to whatever the job
// calls, as the idempotency key. It is made of the space and the entry's key, so jobs that are
// to be told apart need different keys, also if one comes after the other.
func (j *Job[T]) ID() string { return j.id }

// Done ends the job and commits its effect, as one transaction over any partitions: see
// grid.Grid.Transact. Of all attempts at a job one succeeds in it; the others get
// grid.ErrFenced. effect may be run several times, and may be nil. Return what Done returns.
func (j *Job[T]) Done(ctx context.Context, effect func(tx *grid.Tx) error) error {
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

// Snooze gives the job back without counting an attempt. It comes again after d, or after an
// hour if that is sooner, and at once after a cold start: a job that waits for a moment looks
// at the clock each time. Return what Snooze returns.
func (j *Job[T]) Snooze(ctx context.Context, d time.Duration) error {
	return j.settle(func() error {
		return j.claim.Nack(ctx, grid.NackOptions{Delay: min(max(d, 0), space.MaxClaimLease), Uncounted: true})
	})
}

func (j *Job[T]) settle(end func() error) error {
	j.settling.Store(true)
	err := end()
	if err == nil {
		j.settled.Store(true)
	}
	return err
}

// run makes one attempt and settles the claim. It returns once the code has, or the unit stops.
func (j *Job[T]) run(w *worker, code func(context.Context, *Job[T]) error) {
	ctx, cancel := context.WithCancelCause(w.working)
	defer cancel(nil)
	release := w.keepAlive(j.claim, func(err error) {
		if !j.settling.Load() {
			cancel(err)
		}
	})
	returned, err := w.attempt(ctx, j.id, func(ctx context.Context) error {
		if err := code(ctx, j); err != nil || j.settled.Load() {
			return err
		}
		if j.settling.Load() {
			return errors.New("processingunit: Done or Snooze has failed, and the function has not returned the error")
		}
		return j.Done(ctx, nil)
	})
	release()
	switch {
	case j.settled.Load():
	case errors.Is(err, errStopped):
		w.releaseClaim(j.claim, grid.NackOptions{Uncounted: true})
	case isUnfit(err):
		w.releaseClaim(j.claim, grid.NackOptions{Uncounted: true, Delay: unfitPause})
	default:
		w.releaseClaim(j.claim, grid.NackOptions{Delay: w.retryDelay(j.claim.Attempts)})
	}
	select {
	case <-returned:
	case <-w.taking.Done():
	}
}

// decode fills v from an entry.
func decode(e grid.Entry, v any) error {
	if e.Kind != grid.Fields {
		return unfitError{grid.ErrWrongKind}
	}
	if err := grid.Unmarshal(e.Value, v); err != nil {
		return unfitError{err}
	}
	return nil
}
