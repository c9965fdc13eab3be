package jobs

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/entry/jobstate"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

// A worker also claims a schedule for a moment to check the clock. A request therefore tries claimTries
// times, claimPause apart, before it concludes that the schedule is running.
const (
	claimTries = 10
	claimPause = 50 * time.Millisecond
)

// Schedules returns all schedules, in no particular order.
func Schedules(ctx context.Context, g *grid.Grid) (all []jobstate.Schedule, _ error) {
	q, err := Open(ctx, g, jobstate.TaskSpace)
	if errors.Is(err, grid.ErrNoSpace) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	parts := q.parts(Selection{})
	for _, p := range parts {
		p.limit = MaxLimit
	}
	if err := q.read(ctx, parts, nil); err != nil {
		return nil, err
	}
	for _, p := range parts {
		for i := range p.result.Entries {
			if s, ok := jobstate.ScheduleOf(&p.result.Entries[i], claimStates[p.state]); ok {
				all = append(all, s)
			}
		}
	}
	return all, nil
}

// RunSchedule asks for an extra run of a schedule, and does not wait for it. If a run is already due,
// that one is tried at once instead. It returns grid.ErrClaimed while the schedule is running.
func RunSchedule(ctx context.Context, g *grid.Grid, unit, name string) error {
	request := space.Mutation{Code: space.MutDefault, Field: jobstate.RequestedField, Arg: msgp.AppendTime(nil, g.Wall())}
	return onSchedule(ctx, g, unit, name, space.Op{Code: space.OpChange, Mutations: []space.Mutation{request}})
}

// WakeSchedule makes a worker check at once whether a run is due.
func WakeSchedule(ctx context.Context, g *grid.Grid, unit, name string) error {
	return onSchedule(ctx, g, unit, name, space.Op{Code: space.OpRead})
}

// ForgetSchedule removes the state of a schedule. A process that still has the schedule starts it anew.
func ForgetSchedule(ctx context.Context, g *grid.Grid, unit, name string) error {
	return onSchedule(ctx, g, unit, name, space.Op{Code: space.OpTake})
}

// onSchedule wakes the entry of a schedule and applies op to it.
func onSchedule(ctx context.Context, g *grid.Grid, unit, name string, op space.Op) error {
	q, err := Open(ctx, g, jobstate.TaskSpace)
	if err == nil {
		op.Space, op.Key = q.def.ID, []byte(jobstate.ScheduleKey(unit, name))
		for range claimTries {
			if _, err = q.atomically(ctx, q.op(space.OpWake, op.Key), op); !errors.Is(err, grid.ErrClaimed) || !backoff.Pause(ctx, claimPause) {
				break
			}
		}
	}
	switch {
	case errors.Is(err, grid.ErrNotFound), errors.Is(err, grid.ErrNoSpace):
		return &space.Error{Code: space.CodeNotFound, Detail: fmt.Sprintf("unit %q has no schedule %q", unit, name), Hint: "spacegrid jobs schedules lists them"}
	case errors.Is(err, grid.ErrClaimed):
		return &space.Error{Code: space.CodeClaimed, Detail: fmt.Sprintf("schedule %q of unit %q is running", name, unit), Hint: "nothing was changed; try again when the run has ended"}
	}
	return err
}
