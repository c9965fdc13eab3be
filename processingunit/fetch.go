package processingunit

import (
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/spacegrid/spacegrid/grid"
)

const (
	// maxFetchers bounds the requests for work that one Claim has open in a process, and maxFetch
	// the jobs that one of them asks for.
	maxFetchers = 8
	maxFetch    = 64
	// shortPollInterval is the time between two looks at a space that has just had work, and looks how
	// many of them find nothing before it is waited for.
	shortPollInterval = 25 * time.Millisecond
	shortPolls        = 20
)

// jobFetcher claim the entries of a space for workers that are free, and never more.
//
// To wait for an entry costs two commands in every partition, to look for one a read in every
// group. So of those that have found nothing only one goes on, the scout, and it looks for a
// while before it waits. When it has found work the next one takes its place.
type jobFetcher struct {
	*worker
	space        string
	run          func(*grid.Claim)
	free, poller *semaphore.Weighted
}

// fetch has run called for the entries of a space, until the unit stops.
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

// await returns when it has found work, or the unit stops.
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

// claim asks once for work, when a worker is free, and reports whether there was some.
func (f *jobFetcher) claim(wait time.Duration) bool {
	if f.free.Acquire(f.taking, 1) != nil {
		return false
	}
	n := 1
	for n < min(f.options.Workers/maxFetchers, maxFetch) && f.free.TryAcquire(1) {
		n++
	}
	// A claim that is cut off on its way may be granted to nobody, and costs its entry an attempt.
	ctx := f.working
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
