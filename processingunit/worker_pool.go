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
	"github.com/spacegrid/spacegrid/internal/hosting"
)

const (
	// retryPause is the time between two tries at a grid that does not answer.
	retryPause = 500 * time.Millisecond
	// pollTime is how long one request waits for work.
	pollTime = 30 * time.Second
	// releaseTimeout is how long a crew that stops tries to give back what it holds. The rest
	// comes to others when its leases end.
	releaseTimeout = time.Second
	// maxPause is where pauses between attempts stop growing.
	maxPause = time.Minute
)

// Why a run was ended from outside.
var (
	errStopped  = errors.New("processingunit: the unit stops")
	errTimedOut = fmt.Errorf("processingunit: the run is out of time: %w", context.DeadlineExceeded)
)

// workerPool is the workers of a unit in one process. It stops in three stages, each the end of a
// context: nothing new is taken; what runs is abandoned; nothing is given back any more.
type workerPool struct {
	unit *Unit
	g    *grid.Grid

	taking, working, leaving          context.Context
	endTaking, endWorking, endLeaving context.CancelCauseFunc

	wg   sync.WaitGroup // of goroutines that run no application code
	done chan struct{}
}

func startWorkerPool(u *Unit, g *grid.Grid) *workerPool {
	c := &workerPool{unit: u, g: g, done: make(chan struct{})}
	c.leaving, c.endLeaving = context.WithCancelCause(context.Background())
	c.working, c.endWorking = context.WithCancelCause(c.leaving)
	c.taking, c.endTaking = context.WithCancelCause(c.working)
	if len(u.workers) > 0 && g.Host().OnStop(c.stop) {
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

// stop ends the crew and waits for it. The end of ctx cuts grace and leaving short.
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

// worker is one function of a unit, at work.
type worker struct {
	*workerPool
	task    *hosting.Task
	options WorkOptions
}

func (c *workerPool) worker(kind hosting.Kind, name string, o WorkOptions) *worker {
	return &worker{c, c.g.Host().Task(c.unit.name, kind, name, c.unit.config.Logger), o}
}

// attempt runs application code and counts what comes of it. It returns when that does, or
// without it when its time is up or ctx ends; returned is closed once the code has returned.
func (w *worker) attempt(ctx context.Context, id string, code func(context.Context) error) (returned <-chan struct{}, err error) {
	ctx, cancel := context.WithTimeoutCause(ctx, w.options.Timeout, errTimedOut)
	defer cancel()
	done := make(chan struct{})
	var outcome error
	var decided atomic.Bool // whoever sets it says whether the run counts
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
		outcome = code(ctx)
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

type panicError struct {
	value any
	stack string
}

func (e *panicError) Error() string { return fmt.Sprintf("panic: %v", e.value) }

// unfitError says that this version of the program does not understand an entry.
type unfitError struct{ error }

func (w *worker) count(id string, err error) {
	panicked, _ := errors.AsType[*panicError](err)
	switch {
	case err == nil:
		w.task.Count(hosting.OK)
	case errors.Is(err, errStopped):
	case panicked != nil:
		w.task.Report(hosting.Panicked, "a worker has panicked", "id", id, "panic", panicked.value, "stack", panicked.stack)
	case errors.Is(err, errTimedOut):
		w.task.Report(hosting.TimedOut, "a worker has run out of time and is abandoned", "id", id, "timeout", w.options.Timeout)
	case isUnfit(err):
		w.task.Report(hosting.Unfit, "this program does not understand an entry", "id", id, "error", err)
	default:
		w.task.Report(hosting.Failed, "an attempt has failed", "id", id, "error", err)
	}
}

func isUnfit(err error) bool {
	_, unfit := errors.AsType[unfitError](err)
	return unfit
}

// keepAlive extends a claim until release is called, and calls lost if it has ended before.
func (w *worker) keepAlive(c *grid.Claim, lost func(error)) (release func()) {
	ctx, cancel := context.WithCancel(w.working)
	w.wg.Go(func() {
		for sleep(ctx, c.Lease/3) {
			// After any other error the next try may still be in time.
			if err := c.Extend(ctx, c.Lease); errors.Is(err, grid.ErrFenced) {
				lost(err)
				return
			}
		}
	})
	return cancel
}

// releaseClaim shows a claimed entry again. If that fails, the end of its lease does it.
func (w *worker) releaseClaim(c *grid.Claim, o grid.NackOptions) {
	if err := c.Nack(w.leaving, o); err != nil && !errors.Is(err, grid.ErrFenced) {
		w.task.Log(hosting.Failed, "an entry cannot be given back, and waits for its lease to end", "key", string(c.Entry.Key), "error", err)
	}
}

// idle deals with a request for work that has brought none.
func (w *worker) idle(err error) {
	if w.taking.Err() == nil && !errors.Is(err, grid.ErrNotFound) && !errors.Is(err, grid.ErrClaimed) {
		w.task.Log(hosting.Failed, "a worker cannot ask for work, and tries again", "error", err)
		sleep(w.taking, retryPause)
	}
}

// retryDelay returns the time to wait after an attempt that had so many before it.
func (w *worker) retryDelay(before int) time.Duration {
	d := w.options.Pause
	for ; before > 0 && d < maxPause; before-- {
		d = min(2*d, maxPause)
	}
	return d - rand.N(d/4+1) // what has failed together does not come back together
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
