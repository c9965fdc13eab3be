package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/jobstate"
	"github.com/spacegrid/spacegrid/internal/status/overview"
)

// jobsOverview returns the overview, or an error if it cannot have the queues and schedules.
func (a *app) jobsOverview(ctx context.Context) (*overview.View, error) {
	v := &overview.View{}
	switch err := a.inquire(ctx, "overview", v); {
	case err != nil:
		return nil, err
	case !v.Formed || slices.ContainsFunc(v.Spaces[:min(len(v.Spaces), 1)], func(s overview.Space) bool { return s.Size == nil }):
		return nil, &space.Error{Code: space.CodeUnreachable, Detail: "the jobs of some partitions are unknown", Hint: "spacegrid doctor says why"}
	case v.Level < int(space.LevelStructures):
		return nil, &space.Error{
			Code: space.CodeInvalid, Detail: fmt.Sprintf("listing queues and schedules needs a grid at level %d", space.LevelStructures),
			Hint: "upgrade all members, then run spacegrid upgrade finish",
		}
	}
	return v, nil
}

func (a *app) listQueues(ctx context.Context) error {
	v, err := a.jobsOverview(ctx)
	if err != nil {
		return err
	}
	return a.Show(append([]overview.Queue{}, v.Queues...), queueTable(v.Queues))
}

func (a *app) jobsSchedulesCommand() *cobra.Command {
	return &cobra.Command{
		Use: "schedules", Short: "List the schedules of all units, with their last and next runs", Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			v, err := a.jobsOverview(c.Context())
			if err != nil {
				return err
			}
			return a.Show(append([]jobstate.Schedule{}, v.Schedules...), scheduleTable(v.Schedules))
		},
	}
}

func queueTable(queues []overview.Queue) *cli.Table {
	t := &cli.Table{Header: []string{"QUEUE", "READY", "RUNNING", "WAITING", "DEAD", "OLDEST", "LAST ERROR"}}
	for _, q := range queues {
		_, reason := failureCells(q.Failure)
		t.Add(q.Name, q.Ready, q.Running, q.Waiting, q.Dead, (time.Duration(q.OldestSeconds) * time.Second).String(), reason)
	}
	return t
}

func scheduleTable(schedules []jobstate.Schedule) *cli.Table {
	t := &cli.Table{Header: []string{"UNIT", "NAME", "SCHEDULE", "STATE", "LAST RUN", "NEXT RUN", "FAILED", "ERROR"}}
	for _, s := range schedules {
		state := "waiting"
		if s.Attempts > 0 {
			state = "failing"
		} else if s.Running {
			state = "running"
		}
		failed, reason := failureCells(s.Failure)
		t.Add(s.Unit, s.Name, cmp.Or(s.Schedule, "-"), state, timeCell(s.Last), timeCell(s.Next), failed, reason)
	}
	return t
}

func failureCells(f *jobstate.Failure) (at, reason string) {
	if f == nil {
		return "-", "-"
	}
	return timeCell(f.Last), f.Error
}

func timeCell(t time.Time) string {
	if t.IsZero() {
		return "-"
	}
	return t.Local().Format(time.DateTime)
}
