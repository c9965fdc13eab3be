package jobs

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/entry/jobstate"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

// heldPause is how long Decide waits for a worker that is delaying a job again.
const heldPause = 10 * time.Millisecond

// Release ends a job's wait for the tables, whatever they have. It returns grid.ErrNotFound unless the job waits for them.
func (q *Queue) Release(ctx context.Context, key []byte) error {
	found, err := q.onUnstored(ctx, key, q.release)
	if !found && err == nil {
		return &space.Error{
			Code: space.CodeNotFound, Detail: fmt.Sprintf("queue %q has no job %q that waits for the tables", q.def.Name, key), Hint: "spacegrid jobs list shows the keys and states",
		}
	}
	return q.explain(key, "job", err)
}

// ReleaseAll is Release for the jobs that were written before it starts. After an error the outcome counts what has been done,
// and the call can be repeated.
func (q *Queue) ReleaseAll(ctx context.Context) (o Outcome, err error) {
	began := q.g.Wall()
	earlier := func(a *jobstate.Awaits) bool { return a != nil && !a.Since.After(began) }
	err = q.EachHidden(ctx, func(hidden *Hidden) error {
		if !earlier(jobstate.AwaitsOf(fieldsOf(&hidden.Entry))) {
			return nil
		}
		found, err := q.onUnstored(ctx, hidden.Key, q.release)
		if found && err == nil {
			o.Done++
		}
		return q.explain(hidden.Key, "job", err)
	})
	return o, err
}

// Decide carries out a verdict, as the host of a reader does: it releases or removes a job if that waits for the transaction
// with a token.
func (q *Queue) Decide(ctx context.Context, key, token []byte, stored bool) error {
	for {
		_, err := q.onUnstored(ctx, key, func(job *jobstate.Found) ([]space.Op, error) {
			switch {
			case !job.Awaits().Has(token):
				return nil, nil
			case stored:
				return q.release(job)
			}
			return job.Drop(), nil
		})
		if !errors.Is(err, grid.ErrClaimed) || !backoff.Pause(ctx, heldPause) {
			return err
		}
	}
}

func (q *Queue) release(job *jobstate.Found) ([]space.Op, error) { return job.Release(q.g.Wall()) }

// onUnstored runs the command that change returns, if any, for a job that waits for the tables. It reads the job again if that
// has changed in between, and reports whether it waits.
func (q *Queue) onUnstored(ctx context.Context, key []byte, change func(*jobstate.Found) ([]space.Op, error)) (found bool, _ error) {
	for engine.Router(q.g).State().Level >= space.LevelIndexChecks {
		job, err := q.find(ctx, key)
		switch {
		case err != nil || job.Awaits() == nil:
			return false, err
		case job.State == space.JobRunning:
			return true, grid.ErrClaimed
		}
		ops, err := change(job)
		if err == nil && ops != nil {
			_, err = q.atomically(ctx, ops...)
		}
		if !errors.Is(err, grid.ErrConflict) {
			return true, err
		}
	}
	return false, nil
}

// find returns the job under a key in any state, or nil.
func (q *Queue) find(ctx context.Context, key []byte) (*jobstate.Found, error) {
	b, ops := q.g.NewAtomicBatch(), jobstate.Find(q.def.ID, key)
	for _, op := range ops {
		b.Do(op)
	}
	err := q.g.Run(ctx, b)
	results := make([]space.Result, len(ops))
	for i := 0; i < len(ops) && err == nil; i++ {
		results[i], err = b.Result(i)
	}
	return jobstate.FoundIn(q.def.ID, results), err
}
