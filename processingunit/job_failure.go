package processingunit

import (
	"errors"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/admin/jobs"
	"github.com/spacegrid/spacegrid/internal/entry/jobstate"
	"github.com/spacegrid/spacegrid/internal/service/hosting"
)

// isRefusal reports whether application code has returned err on purpose. A timeout or a panic in a
// handler that the code called is a failure, not a refusal.
func isRefusal(err error) bool {
	refusal, ok := errors.AsType[*grid.HandlerError](err)
	return ok && refusal.Code != "timeout" && refusal.Code != "panic" && !errors.Is(err, grid.ErrServiceInterrupted)
}

// failClaim ends a claim after a failed attempt, and records the error in the entry together with the
// given changes. The job is retried after a backoff, or becomes a dead letter.
func (w *worker) failClaim(c *grid.Claim, id string, cause error, changes []grid.ChangePart) {
	retry := grid.NackOptions{Delay: w.retryDelay(c.Attempts)}
	if !jobs.Supported(w.g) {
		w.releaseClaim(c, retry, changes...)
		return
	}
	failure := jobstate.Failed(c.Entry.Value, c.Attempts, cause, w.g.Wall())
	dead := w.options.FinalRefusals && isRefusal(cause) && w.bury(c, failure) == nil
	limit := w.attemptLimit(c)
	if !dead {
		failure.Retried = failure.Attempts < limit
		w.releaseClaim(c, retry, append(changes, grid.Set(jobstate.FailureField, failure.Fields()))...)
	}
	if dead || limit > 0 && failure.Attempts >= limit {
		w.task.Log(hosting.Dead, "a job has failed for the last time", "id", id, "attempts", failure.Attempts, "error", cause)
	}
}

// attemptLimit returns after how many attempts a job moves to the dead-letter space, or 0 if it never does.
func (w *worker) attemptLimit(c *grid.Claim) int {
	if def, ok := engine.Router(w.g).State().Space(c.Space); ok && def.DeadLetter != 0 && w.g.SpaceName(def.DeadLetter) != "" {
		return def.MaxAttempts
	}
	return 0
}

// retire makes a dead letter of a job that has no attempts left, and reports whether it has none. Such a job is still
// in its queue if the limit was lowered, or if the grid could not move it: below space.LevelJobs, an earlier dead job
// with its key is in the way.
func (w *worker) retire(c *grid.Claim, id string) bool {
	if c.Attempts == 0 || !jobs.Supported(w.g) {
		return false
	}
	if limit := w.attemptLimit(c); limit == 0 || c.Attempts < limit {
		return false
	}
	failure := jobstate.Interrupted(c.Entry.Value, c.Attempts, w.g.Wall())
	if failure == nil {
		failure = jobstate.FailureOf(c.Entry.Value)
	}
	failure.Retried = false
	if err := w.bury(c, failure); err != nil && !errors.Is(err, grid.ErrFenced) {
		w.task.Log(hosting.Dead, "a job has no attempts left, and waits for a place in the dead-letter space", "id", id, "error", err)
		w.releaseClaim(c, grid.NackOptions{Delay: maxPause}) // at a counted nack, the grid itself tries to move it
	}
	return true
}

// bury moves a job to the dead-letter space, whatever its attempts.
func (w *worker) bury(c *grid.Claim, failure *jobstate.Failure) error {
	value, err := failure.In(c.Entry.Value)
	if err != nil {
		return err
	}
	q, err := jobs.Open(w.leaving, w.g, c.Space)
	if err != nil {
		return err
	}
	return q.Bury(w.leaving, c, value)
}

// postpone releases a job that was rescheduled to a time that has not come or waits for the tables, and reports whether it did.
func (w *worker) postpone(c *grid.Claim) bool {
	var left time.Duration
	if due := jobstate.DueOf(c.Entry.Value); !due.IsZero() {
		left = due.Sub(w.g.Wall())
	}
	if jobstate.AwaitsOf(c.Entry.Value) != nil { // a program of an earlier release may have rescheduled it
		left = space.MaxClaimLease
	}
	if left > 0 {
		w.releaseClaim(c, grid.NackOptions{Uncounted: true, Delay: min(left, space.MaxClaimLease)})
	}
	return left > 0
}
