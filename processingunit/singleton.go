package processingunit

import (
	"context"
	"errors"
	"time"

	"github.com/spacegrid/spacegrid/grid"
)

// taskSpace has an entry for each schedule and watch. The process that has claimed it is the
// one of all that runs the task.
const taskSpace = "spacegrid.tasks"

// taskEntry is an entry of taskSpace.
type taskEntry struct {
	Key    string      `grid:"key,key"`
	Last   time.Time   `grid:"last,omitempty"`   // of a schedule: all times until then are done
	Cursor grid.Cursor `grid:"cursor,omitempty"` // of a watch
}

// ensureTask makes the entry of a task unless it is there.
func ensureTask(ctx context.Context, g *grid.Grid, key string) error {
	tasks, err := grid.OpenSpace[taskEntry](ctx, g, taskSpace)
	if err == nil {
		_, err = tasks.Write(ctx, taskEntry{Key: key, Last: g.Wall()}, grid.IfAbsent())
	}
	if errors.Is(err, grid.ErrExists) || errors.Is(err, grid.ErrClaimed) || errors.Is(err, grid.ErrLocked) {
		return nil
	}
	return err
}

// runSingleton calls turn whenever this process has claimed the entry of a task, until the unit
// stops. turn settles the claim.
func (w *worker) runSingleton(key string, turn func(*grid.Claim)) {
	for w.taking.Err() == nil {
		c, err := w.g.Claim(w.taking, taskSpace, key, grid.ClaimOptions{Lease: w.options.Lease, Wait: pollTime})
		if err == nil {
			turn(c)
			continue
		}
		w.idle(err)
		// Somebody may have removed it, to let the task begin anew.
		if err := ensureTask(w.taking, w.g, key); err != nil {
			w.idle(err)
		}
	}
}
