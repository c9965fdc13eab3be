package processingunit

import (
	"errors"
	"log/slog"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/entry/jobstate"
	"github.com/spacegrid/spacegrid/internal/service/hosting"
)

const (
	// maxFetchers limits the concurrent claim requests of one Claim in a process, and maxFetch the
	// jobs per request.
	maxFetchers = 8
	maxFetch    = 64
	// After a space has had work, it is polled every shortPollInterval. After shortPolls empty polls,
	// the fetcher switches to long polling.
	shortPollInterval = 25 * time.Millisecond
	shortPolls        = 20
)

// jobFetcher claims entries for idle workers, and never more than they can start.
//
// A blocking claim costs two commands in every partition, and a non-blocking one a read in every
// group. So when the space is empty, only one goroutine keeps polling: the holder of the poller
// semaphore. It uses short polls for a while before it blocks. Once it finds work, the next
// goroutine takes over.
type jobFetcher struct {
	*worker
	space        string
	run          claimRunner
	free, poller *semaphore.Weighted
	obstacle     atomic.Pointer[jobstate.Obstacle] // of the space, as last logged
	prepared     atomic.Uint64                     // the space.ID of the queue that has the unit's settings
}

// claimRunner runs a job and ends its claim. The channel, if not nil, is closed once the job's code has returned.
type claimRunner func(*grid.Claim) (returned <-chan struct{})

// fetch starts goroutines that call run for the entries of a space, until the unit stops.
func (w *worker) fetch(queue string, run claimRunner) {
	f := &jobFetcher{worker: w, space: queue, run: run, free: semaphore.NewWeighted(int64(w.options.Workers)), poller: semaphore.NewWeighted(1)}
	if def, ok := engine.Router(w.g).State().Space(queue); ok {
		f.prepared.Store(uint64(def.ID))
	}
	for range min(w.options.Workers, maxFetchers) {
		w.wg.Go(f.loop)
	}
}

func (f *jobFetcher) loop() {
	for f.taking.Err() == nil {
		if !f.claim(0) && f.poller.Acquire(f.taking, 1) == nil {
			f.await()
			f.poller.Release(1)
		}
	}
}

// await polls until it finds work or the unit stops.
func (f *jobFetcher) await() {
	for n := 0; sleep(f.taking, shortPollInterval); n++ {
		wait := time.Duration(0)
		if n >= shortPolls {
			wait = pollTime
		}
		if f.claim(wait) {
			return
		}
	}
}

// claim waits for an idle worker, asks for work once, and reports whether it got any.
func (f *jobFetcher) claim(wait time.Duration) bool {
	if f.free.Acquire(f.taking, 1) != nil {
		return false
	}
	gate := &engine.Host(f.g).Jobs
	if !gate.EnterWhenOpen(f.taking) {
		f.free.Release(1)
		return false
	}
	n := 1
	for n < min(f.options.Workers/maxFetchers, maxFetch) && f.free.TryAcquire(1) {
		n++
	}
	// A claim request that is cancelled in flight may be granted without a holder, which costs its
	// entry an attempt.
	ctx := hosting.WithOptions(f.working, hosting.Options{Uncounted: true})
	if wait > 0 {
		ctx = f.taking
		gate.Leave() // a long poll must not keep a job from running alone
	}
	claims, err := f.g.ClaimMatch(ctx, f.space, nil, grid.ClaimOptions{Lease: f.options.Lease, Wait: wait, Limit: n})
	f.free.Release(int64(n - len(claims)))
	f.prepareAgain()
	for _, c := range claims {
		f.start(c, gate)
	}
	if wait == 0 {
		gate.Leave()
	}
	if stopped := f.checkSpace(err); stopped && err != nil {
		sleep(f.taking, retryPause)
	} else if err != nil {
		f.idle(err)
	}
	return err == nil
}

// start runs a job on a worker that has been set aside for it, or releases it if another job is running alone.
func (f *jobFetcher) start(c *grid.Claim, gate *hosting.JobGate) {
	admitted := gate.Enter()
	f.wg.Go(func() {
		defer f.free.Release(1)
		if !admitted {
			f.releaseClaim(c, grid.NackOptions{Uncounted: true})
			return
		}
		returned := f.run(c)
		gate.Leave()
		f.awaitReturn(returned)
	})
}

// prepareAgain gives a queue that was dropped and created again its limit on attempts and its dead-letter space. Without
// them a failing job would be retried for ever. After an error, the next request for work tries again.
func (f *jobFetcher) prepareAgain() {
	def, ok := engine.Router(f.g).State().Space(f.space)
	before := f.prepared.Load()
	if !ok || uint64(def.ID) == before || !f.prepared.CompareAndSwap(before, uint64(def.ID)) {
		return
	}
	if err := prepareJobs(f.taking, f.g, f.space, f.options.Attempts); err != nil {
		f.prepared.Store(before)
		f.task.Log(hosting.Failed, "a queue that was created again cannot get the unit's settings", "error", err)
	}
}

// checkSpace logs when the space becomes unfit for a queue, and when it is fit again. It reports whether its jobs cannot
// be claimed. failed is the error of the last request for work.
func (f *jobFetcher) checkSpace(failed error) (stopped bool) {
	if errors.Is(failed, space.ErrArchived) || errors.Is(failed, grid.ErrReadOnly) || errors.Is(failed, grid.ErrNoSpace) {
		_ = engine.Router(f.g).Refresh(f.taking) // without the new definition, the error itself is logged
	}
	now, before := jobstate.Missing(), f.obstacle.Load()
	if def, ok := engine.Router(f.g).State().Space(f.space); ok {
		now = jobstate.ObstacleOf(def)
	}
	switch same := now == before || now != nil && before != nil && *now == *before; {
	case same || !f.obstacle.CompareAndSwap(before, now):
	case now == nil:
		f.task.Notify(slog.LevelInfo, "a queue is fit for its jobs again")
	default:
		f.task.Notify(slog.LevelWarn, "a queue is unfit for its jobs", "why", "queue "+f.space+" "+now.Says, "hint", now.Do)
	}
	return now != nil && now.Stops
}
