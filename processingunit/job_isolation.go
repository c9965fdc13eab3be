package processingunit

import (
	"errors"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/admin/jobs"
	"github.com/spacegrid/spacegrid/internal/entry/jobstate"
	"github.com/spacegrid/spacegrid/internal/service/hosting"
)

// A job can end its process, and with it the attempts of all jobs that run there. Nobody knows which one it was. So each
// of them is retried alone in its process, and a further crash costs only the job that has caused it an attempt.
//
// Workers record every failed attempt in the entry. A job with an attempt that has no record has therefore lost its
// process, or its claim. Only one such job keeps its claim while it waits for its turn: the others are released, since
// a crash would count against them too.

// interruption returns the record for a job whose last attempt has ended without one, or nil. It is also nil if this
// worker cannot record attempts, and so cannot tell a crash from an error.
func (w *worker) interruption(c *grid.Claim) *jobstate.Failure {
	if c.Attempts == 0 || !jobs.Supported(w.g) || w.unrecorded.Load() {
		return nil
	}
	return jobstate.Interrupted(c.Entry.Value, c.Attempts, w.g.Wall())
}

// runAlone calls attempt once no other job of the process is running, and keeps others from starting until it returns. If
// another job is ahead of this one, or the unit stops, it releases the claim instead.
func (w *worker) runAlone(c *grid.Claim, id string, attempt func()) {
	gate := &engine.Host(w.g).Jobs
	if alone := gate.Reserve(); alone != nil {
		defer gate.Reopen()
		if w.awaitTurn(c, alone) {
			w.task.Log(hosting.Failed, "a job is retried alone, because its process died or lost its claim", "id", id, "attempts", c.Attempts)
			attempt()
			return
		}
	}
	w.releaseClaim(c, grid.NackOptions{Uncounted: true})
}

// awaitTurn keeps a claim until alone is closed, and reports whether the job may run.
func (w *worker) awaitTurn(c *grid.Claim, alone <-chan struct{}) bool {
	lost := make(chan struct{})
	defer w.keepAlive(c, func(error) { close(lost) })()
	select {
	case <-alone:
		// The attempt renews the claim only after a third of a lease, and this wait may have used up another.
		return !errors.Is(c.Extend(w.working, c.Lease), grid.ErrFenced)
	case <-lost:
	case <-w.taking.Done():
	}
	return false
}
