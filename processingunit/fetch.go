package processingunit

import (
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/spacegrid/spacegrid/grid"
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
	run          func(*grid.Claim)
	free, poller *semaphore.Weighted
}

// fetch starts goroutines that call run for the entries of a space, until the unit stops.
func (w *worker) fetch(space string, run func(*grid.Claim)) {
	f := &jobFetcher{w, space, run, semaphore.NewWeighted(int64(w.options.Workers)), semaphore.NewWeighted(1)}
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
	n := 1
	for n < min(f.options.Workers/maxFetchers, maxFetch) && f.free.TryAcquire(1) {
		n++
	}
	// A claim request that is cancelled in flight may be granted without a holder, which costs its
	// entry an attempt.
	ctx := hosting.WithOptions(f.working, hosting.Options{Uncounted: true})
	if wait > 0 {
		ctx = f.taking
	}
	claims, err := f.g.ClaimMatch(ctx, f.space, nil, grid.ClaimOptions{Lease: f.options.Lease, Wait: wait, Limit: n})
	f.free.Release(int64(n - len(claims)))
	if err != nil {
		f.idle(err)
	}
	for _, c := range claims {
		f.wg.Go(func() {
			defer f.free.Release(1)
			f.run(c)
		})
	}
	return err == nil
}
