package processingunit

import (
	"context"
	"errors"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/entry/jobstate"
)

// taskSpace has an entry for each schedule and watch. The claim on it works as a leader election:
// only the process that holds it runs the task.
const taskSpace = jobstate.TaskSpace

// taskEntry is an entry of taskSpace.
type taskEntry struct {
	Key    string      `grid:"key,key"`
	Last   time.Time   `grid:"last,omitempty"`   // for a schedule: all times up to this one are done
	Cursor grid.Cursor `grid:"cursor,omitempty"` // for a watch

	// The other fields belong to schedules. Package jobstate reads some of them by name.
	LastSchedule string    `grid:"last_schedule,omitempty"` // the schedule that Last is a time of; empty before the first run
	Schedule     string    `grid:"schedule,omitempty"`      // that of the worker that last held the entry
	Next         time.Time `grid:"next,omitempty"`
	Ran          time.Time `grid:"ran,omitempty"`       // when a run last succeeded
	Requested    time.Time `grid:"requested,omitempty"` // when an operator asked for an extra run
}

// ensureTask creates the entry of a task unless it exists.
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
// stops. turn must ack or nack the claim.
func (w *worker) runSingleton(key string, turn func(*grid.Claim)) {
	for w.taking.Err() == nil {
		c, err := w.g.Claim(w.taking, taskSpace, key, grid.ClaimOptions{Lease: w.options.Lease, Wait: pollTime})
		if err == nil {
			turn(c)
			continue
		}
		w.idle(err)
		// The entry may have been deleted to restart the task.
		if err := ensureTask(w.taking, w.g, key); err != nil {
			w.idle(err)
		}
	}
}
