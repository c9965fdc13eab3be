package processingunit

import (
	"errors"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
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
	if !dead {
		w.releaseClaim(c, retry, append(changes, grid.Set(jobstate.FailureField, failure.Fields()))...)
	}
	if def, ok := w.g.Router().State().Space(c.Space); dead || ok && def.MaxAttempts > 0 && failure.Attempts >= def.MaxAttempts {
		w.task.Log(hosting.Dead, "a job has failed for the last time", "id", id, "attempts", failure.Attempts, "error", cause)
	}
}

// bury moves a job to the dead-letter space although it has attempts left.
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

// postpone releases a job that was rescheduled to a time that has not come, and reports whether it did.
func (w *worker) postpone(c *grid.Claim) bool {
	var left time.Duration
	if due := jobstate.DueOf(c.Entry.Value); !due.IsZero() {
		left = due.Sub(w.g.Wall())
	}
	if left > 0 {
		w.releaseClaim(c, grid.NackOptions{Uncounted: true, Delay: min(left, space.MaxClaimLease)})
	}
	return left > 0
}
