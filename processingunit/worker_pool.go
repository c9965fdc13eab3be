package processingunit

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/service/hosting"
)

const (
	// retryPause is the delay between retries while the grid is unavailable.
	retryPause = 500 * time.Millisecond
	// pollTime is the timeout of one long poll for work.
	pollTime = 30 * time.Second
	// releaseTimeout is how long a stopping pool tries to release its claims. The remaining ones are
	// redelivered when their leases expire.
	releaseTimeout = time.Second
	// maxPause caps the backoff between attempts.
	maxPause = time.Minute
)

// Causes with which a run's context is cancelled.
var (
	errStopped  = errors.New("processingunit: the unit stops")
	errTimedOut = fmt.Errorf("processingunit: the run is out of time: %w", context.DeadlineExceeded)
)

// workerPool runs the workers of a unit in one process. It shuts down in three stages, each by
// cancelling a context: taking stops new claims, working abandons the running jobs, and leaving
// stops releasing claims.
type workerPool struct {
	unit *Unit
	g    *grid.Grid
	// handles says that the process is a member with the unit's handlers.
	handles bool

	taking, working, leaving          context.Context
	endTaking, endWorking, endLeaving context.CancelCauseFunc

	wg   sync.WaitGroup // of goroutines that run no application code
	done chan struct{}
}

func startWorkerPool(u *Unit, g *grid.Grid, handles bool) *workerPool {
	c := &workerPool{unit: u, g: g, handles: handles, done: make(chan struct{})}
	c.leaving, c.endLeaving = context.WithCancelCause(context.Background())
	c.working, c.endWorking = context.WithCancelCause(c.leaving)
	c.taking, c.endTaking = context.WithCancelCause(hosting.WithOptions(c.working, hosting.Options{Uncounted: true})) // polls are not traffic
	if len(u.workers) > 0 && engine.Host(g).OnStop(c.stop) {
		for _, start := range u.workers {
			start(c)
		}
	}
	go func() {
		defer close(c.done)
		c.wg.Wait()
	}()
	return c
}

// stop shuts the pool down and waits for it. If ctx ends, it skips the rest of the grace period and
// of the time for releasing claims.
func (c *workerPool) stop(ctx context.Context) {
	wait := func(d time.Duration) {
		select {
		case <-c.done:
		case <-ctx.Done():
		case <-time.After(d):
		}
	}
	if ctx.Err() == nil {
		c.endTaking(errStopped)
		wait(c.unit.config.Grace)
		c.endWorking(errStopped)
		wait(releaseTimeout)
	}
	c.endLeaving(errStopped)
	<-c.done
}

// worker runs one function of a unit.
type worker struct {
	*workerPool
	task    *hosting.Task
	options WorkOptions
	// unrecorded says that the grid has refused the record of an attempt, for a reason other than its size.
	unrecorded atomic.Bool
}

func (c *workerPool) worker(kind hosting.Kind, name string, o WorkOptions) *worker {
	return &worker{workerPool: c, task: engine.Host(c.g).Task(c.unit.name, kind, name, c.unit.config.Logger), options: o}
}

// attempt runs application code and records the outcome in the metrics. It returns when the code
// does, or abandons the code on timeout or when ctx ends. returned is closed once the code has
// returned.
func (w *worker) attempt(ctx context.Context, id string, code func(context.Context) error) (returned <-chan struct{}, err error) {
	ctx, cancel := context.WithTimeoutCause(ctx, w.options.Timeout, errTimedOut)
	defer cancel()
	done := make(chan struct{})
	var outcome error
	var decided atomic.Bool // the side that sets it first decides whether the run counts
	go func() {
		begun := w.task.Begin()
		defer func() {
			if r := recover(); r != nil {
				outcome = &panicError{r, string(debug.Stack())}
			}
			w.task.End(begun, decided.Swap(true))
			close(done)
		}()
		outcome = errors.New("processingunit: the function has ended its goroutine")
		outcome = code(hosting.WithTask(ctx, w.task))
	}()
	select {
	case <-done:
	case <-ctx.Done():
	}
	if decided.Swap(true) {
		err = outcome
	} else {
		w.task.Abandon()
		err = ctx.Err()
	}
	if err != nil && ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	w.count(id, err)
	return done, err
}

// awaitReturn blocks until the code of an attempt has returned or the unit stops. returned is nil if no code was run.
func (w *worker) awaitReturn(returned <-chan struct{}) {
	if returned != nil {
		select {
		case <-returned:
		case <-w.taking.Done():
		}
	}
}

type panicError struct {
	value any
	stack string
}

func (e *panicError) Error() string { return fmt.Sprintf("panic: %v", e.value) }

// unfitError means that this version of the program cannot decode an entry.
type unfitError struct{ error }

// undoneError is the outcome of the run that has completed the undo of a saga. Its text is the refusal.
type undoneError string

func (e undoneError) Error() string { return string(e) }

func (w *worker) count(id string, err error) {
	_, undone := errors.AsType[undoneError](err)
	panicked, _ := errors.AsType[*panicError](err)
	switch {
	case err == nil:
		w.task.Count(hosting.OK)
	case undone:
		w.task.Report(hosting.Undone, "a saga has been undone", "id", id, "refusal", err)
	case errors.Is(err, errStopped):
	case panicked != nil:
		w.task.Report(hosting.Panicked, "a worker has panicked", "id", id, "panic", panicked.value, "stack", panicked.stack)
	case errors.Is(err, errTimedOut):
		w.task.Report(hosting.TimedOut, "a worker has run out of time and is abandoned", "id", id, "timeout", w.options.Timeout)
	case isUnfit(err):
		w.task.Report(hosting.Unfit, "this program does not understand an entry", "id", id, "error", err)
	case w.options.FinalRefusals && isRefusal(err):
		w.task.Count(hosting.Refused)
	default:
		w.task.Report(hosting.Failed, "an attempt has failed", "id", id, "error", err)
	}
}

func isUnfit(err error) bool {
	_, unfit := errors.AsType[unfitError](err)
	return unfit
}

// keepAlive renews a claim until release is called. It calls lost if the claim ends before that.
func (w *worker) keepAlive(c *grid.Claim, lost func(error)) (release func()) {
	ctx, cancel := context.WithCancel(w.working)
	w.wg.Go(func() {
		for sleep(ctx, c.Lease/3) {
			// After any other error, the next renewal may still be in time.
			if err := c.Extend(ctx, c.Lease); errors.Is(err, grid.ErrFenced) {
				lost(err)
				return
			}
		}
	})
	return cancel
}

// releaseClaim nacks a claim. The changes are left out if the grid refuses them, because the entry is
// too large or the worker's user may not write. If the nack fails, the entry is released when the lease
// expires.
func (w *worker) releaseClaim(c *grid.Claim, o grid.NackOptions, changes ...grid.ChangePart) {
	err := c.Nack(w.leaving, o, changes...)
	if len(changes) > 0 && err == nil {
		w.unrecorded.Store(false)
	}
	if len(changes) > 0 && refusesChanges(err) {
		refused := err
		if err = c.Nack(w.leaving, o); err == nil {
			w.unrecorded.Store(!errors.Is(refused, grid.ErrTooLarge))
			w.task.WarnOnce(hosting.Topic{Space: c.Space}, "the error of an attempt cannot be recorded in its entry", "error", refused)
		}
	}
	if err != nil && !errors.Is(err, grid.ErrFenced) {
		w.task.Log(hosting.Failed, "an entry cannot be given back, and waits for its lease to end", "key", string(c.Entry.Key), "error", err)
	}
}

// refusesChanges reports whether a nack that has failed with err might succeed without its changes.
func refusesChanges(err error) bool {
	return err != nil && !errors.Is(err, grid.ErrFenced) && !isTransient(err)
}

// idle handles a poll that returned no work. It logs unexpected errors and backs off.
func (w *worker) idle(err error) {
	if w.taking.Err() == nil && !errors.Is(err, grid.ErrNotFound) && !errors.Is(err, grid.ErrClaimed) {
		w.task.Log(hosting.Failed, "a worker cannot ask for work, and tries again", "error", err)
		sleep(w.taking, retryPause)
	}
}

// retryDelay returns the exponential backoff after an attempt, given the number of attempts before
// it.
func (w *worker) retryDelay(before int) time.Duration {
	d := w.options.Pause
	for ; before > 0 && d < maxPause; before-- {
		d = min(2*d, maxPause)
	}
	return d - rand.N(d/4+1) // jitter, so that jobs that failed together do not retry together
}

// sleep waits for d; false if ctx ended first.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}
