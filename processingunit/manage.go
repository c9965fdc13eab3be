package processingunit

import (
	"context"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/admin/jobs"
)

// Cancel removes a job that is ready, snoozed or waiting for a retry from the space queue. The key is
// given as for grid.Space.Read. The completed steps of a saga are not undone.
//
// Cancel returns grid.ErrClaimed while the job is running, and grid.ErrNotFound if it is done or dead.
// It blocks until the outcome is known or ctx ends, and needs a grid at level 10. In a handler or a
// transaction, use grid.TxSpace.Cancel.
func Cancel(ctx context.Context, g *grid.Grid, queue string, key any) error {
	q, k, err := openJob(ctx, g, queue, key)
	if err != nil {
		return err
	}
	return q.Cancel(ctx, k)
}

// Reschedule makes a job that is not running due at the given time, or at once if that has passed. The
// job keeps its attempts, and the time survives a cold start. Reschedule blocks and fails as [Cancel] does.
// In a handler or a transaction, use grid.TxSpace.Reschedule.
func Reschedule(ctx context.Context, g *grid.Grid, queue string, key any, at time.Time) error {
	q, k, err := openJob(ctx, g, queue, key)
	if err != nil {
		return err
	}
	return q.Reschedule(ctx, k, at)
}

func openJob(ctx context.Context, g *grid.Grid, queue string, key any) (*jobs.Queue, []byte, error) {
	k, err := grid.Key(key)
	if err != nil {
		return nil, nil, err
	}
	q, err := jobs.Open(ctx, g, queue)
	return q, k, err
}
