package main

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/jobs"
	"github.com/spacegrid/spacegrid/internal/entry/jobstate"
)

func (a *app) jobsCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "jobs",
		Short: "List, retry, reschedule and cancel jobs, and run schedules",
		Long: `A queue is a space whose entries are jobs. A job is ready, running, waiting (snoozed,
backing off after a failure, or until its transaction is in the tables) or dead (out of
attempts).`,
		Example: `  spacegrid jobs list
  spacegrid jobs list payments --state dead
  spacegrid jobs retry payments --all
  spacegrid jobs run shop nightly`,
	}
	c.AddCommand(
		a.jobsListCommand(), a.jobsRetryCommand(), a.jobsCancelCommand(), a.jobsRescheduleCommand(), a.jobsReleaseCommand(), a.jobsSchedulesCommand(),
		a.scheduleCommand("run", "Ask for an extra run of a schedule, or retry its failing run at once", "will run now", jobs.RunSchedule),
		a.scheduleCommand("forget", "Remove the state of a schedule that the program no longer has", "is forgotten", jobs.ForgetSchedule),
	)
	return c
}

func (a *app) withQueue(ctx context.Context, name string, fn func(context.Context, *jobs.Queue) error) error {
	return a.WithGrid(ctx, func(ctx context.Context, g *grid.Grid) error {
		q, err := jobs.Open(ctx, g, name)
		if err != nil {
			return err
		}
		return fn(ctx, q)
	})
}

// noteObstacle warns if a space is a queue whose settings keep it from running its jobs, or from keeping them.
func (a *app) noteObstacle(def *space.Definition) {
	if o := jobstate.ObstacleOf(def); o != nil && def.MaxAttempts > 0 {
		a.Notef("warning: queue %s %s. %s", def.Name, o.Says, o.Do)
	}
}

func (a *app) jobsListCommand() *cobra.Command {
	var s jobs.Selection
	c := &cobra.Command{
		Use: "list [QUEUE [KEY]]", Short: "List the queues, or the jobs of one with their attempts and last errors", Args: cobra.MaximumNArgs(2),
		RunE: func(c *cobra.Command, args []string) error {
			switch {
			case len(args) == 0 && s.State != "":
				return cli.Usagef("--state needs a queue")
			case len(args) == 0:
				return a.listQueues(c.Context())
			case len(args) == 2:
				s.Key = []byte(args[1])
			}
			return a.withQueue(c.Context(), args[0], func(ctx context.Context, q *jobs.Queue) error {
				l, err := q.List(ctx, s)
				if err != nil {
					return err
				}
				return a.showJobs(l)
			})
		},
	}
	c.Flags().StringVar((*string)(&s.State), "state", "", "only the jobs that are ready, running, waiting or dead")
	c.Flags().IntVar(&s.Limit, "limit", jobs.DefaultLimit, fmt.Sprintf("maximum number of jobs, up to %d", jobs.MaxLimit))
	return c
}

func (a *app) showJobs(l *jobs.Listing) error {
	t := &cli.Table{Header: []string{"KEY", "STATE", "ATTEMPTS", "DUE", "FAILED", "ERROR", "VALUE"}}
	for _, j := range l.Jobs {
		failed, reason := failureCells(j.Failure)
		due := timeCell(j.Due)
		if j.Awaits != nil {
			due = "once stored"
		}
		t.Add(keyCell(j.Key), j.State, j.Attempts, due, failed, reason, string(j.Value))
	}
	total := 0
	for _, n := range l.Counts {
		total += n
	}
	err := a.Show(l, t)
	if total > len(l.Jobs) {
		a.Notef("%d of %d jobs are shown; use --state, --limit or a key for the others", len(l.Jobs), total)
	}
	return err
}

// keyCell returns a key as text, or as its JSON if it is not text.
func keyCell(key json.RawMessage) (text string) {
	if json.Unmarshal(key, &text) != nil {
		return string(key)
	}
	return text
}

func (a *app) jobsRetryCommand() *cobra.Command {
	var all bool
	c := &cobra.Command{
		Use: "retry QUEUE [KEY...]", Short: "Move dead jobs back to their queue, with all their attempts", Args: cobra.MinimumNArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			return a.onJobs(c.Context(), args, all, "retried", (*jobs.Queue).Retry, (*jobs.Queue).RetryAll)
		},
	}
	c.Flags().BoolVar(&all, "all", false, "retry all dead jobs of the queue")
	return c
}

func (a *app) jobsCancelCommand() *cobra.Command {
	var all, dead bool
	c := &cobra.Command{
		Use: "cancel QUEUE [KEY...]", Short: "Remove jobs that are ready, waiting or dead", Args: cobra.MinimumNArgs(1),
		Long: "A running job cannot be cancelled, and the completed steps of a saga are not undone.",
		RunE: func(c *cobra.Command, args []string) error {
			switch {
			case dead:
				return a.onJobs(c.Context(), args, all, "cancelled", (*jobs.Queue).Discard, (*jobs.Queue).DiscardAll)
			case all:
				return cli.Usagef("--all needs --dead")
			}
			return a.onJobs(c.Context(), args, false, "cancelled", (*jobs.Queue).Cancel, nil)
		},
	}
	c.Flags().BoolVar(&dead, "dead", false, "remove dead jobs instead of live ones")
	c.Flags().BoolVar(&all, "all", false, "with --dead, remove all dead jobs of the queue")
	return c
}

func (a *app) jobsRescheduleCommand() *cobra.Command {
	var delay time.Duration
	var text string
	c := &cobra.Command{
		Use: "reschedule QUEUE KEY...", Short: "Change when jobs that are ready or waiting run next", Args: cobra.MinimumNArgs(2),
		Example: `  spacegrid jobs reschedule mails m-17 --in 0s
  spacegrid jobs reschedule mails m-17 --at 2030-01-01T08:00:00Z`,
		RunE: func(c *cobra.Command, args []string) error {
			at, err := time.Parse(time.RFC3339, text)
			if in := c.Flags().Changed("in"); in && text == "" && delay >= 0 {
				at = time.Now().Add(delay)
			} else if in || err != nil {
				return cli.Usagef("give either --in with a duration, or --at with a time such as 2030-01-01T08:00:00Z")
			}
			return a.onJobs(c.Context(), args, false, "rescheduled", func(q *jobs.Queue, ctx context.Context, key []byte) error { return q.Reschedule(ctx, key, at) }, nil)
		},
	}
	c.Flags().DurationVar(&delay, "in", 0, "run the job after this time; 0s runs it now")
	c.Flags().StringVar(&text, "at", "", "run the job at this time, in RFC 3339")
	return c
}

func (a *app) jobsReleaseCommand() *cobra.Command {
	var all bool
	c := &cobra.Command{
		Use: "release QUEUE [KEY...]", Short: "Let jobs run that wait until their transactions are in the tables", Args: cobra.MinimumNArgs(1),
		Long: `Such a job runs or is removed by itself, unless a resync or a restore has left it without the
sink's verdict. Run pump flush and reader wait first. Then release the jobs that still wait and
whose rows are in the tables, and cancel the others. This command does not look at the tables.`,
		RunE: func(c *cobra.Command, args []string) error {
			return a.onJobs(c.Context(), args, all, "released", (*jobs.Queue).Release, (*jobs.Queue).ReleaseAll)
		},
	}
	c.Flags().BoolVar(&all, "all", false, "release all such jobs of the queue that were written before this command")
	return c
}

// onJobs calls one for each key behind the queue in args until the first error, or calls every if all is
// set. It prints how many jobs were done.
func (a *app) onJobs(
	ctx context.Context, args []string, all bool, verb string,
	one func(*jobs.Queue, context.Context, []byte) error, every func(*jobs.Queue, context.Context) (jobs.Outcome, error),
) error {
	if all == (len(args) > 1) {
		return cli.Usagef("give either keys or --all")
	}
	return a.withQueue(ctx, args[0], func(ctx context.Context, q *jobs.Queue) (err error) {
		var o jobs.Outcome
		if all {
			o, err = every(q, ctx)
		}
		for _, key := range args[1:] {
			if err = one(q, ctx, []byte(key)); err != nil {
				break
			}
			o.Done++
		}
		switch {
		case err != nil && o.Done > 0:
			a.Notef("%s %d, but not the others", verb, o.Done)
			return err
		case err != nil:
			return err
		case a.Flags.Output == cli.OutputJSON:
			err = a.JSON(o)
		default:
			fmt.Fprintf(a.Out, "%s %d\n", verb, o.Done)
		}
		if o.Left > 0 {
			return &space.Error{Code: space.CodeExists, Detail: fmt.Sprintf("%d dead jobs stay", o.Left), Hint: "name one by its key to see why"}
		}
		return err
	})
}

func (a *app) scheduleCommand(verb, short, done string, do func(ctx context.Context, g *grid.Grid, unit, name string) error) *cobra.Command {
	return &cobra.Command{
		Use: verb + " UNIT SCHEDULE", Short: short, Args: cobra.ExactArgs(2),
		RunE: func(c *cobra.Command, args []string) error {
			return a.WithGrid(c.Context(), func(ctx context.Context, g *grid.Grid) error {
				err := do(ctx, g, args[0], args[1])
				if err == nil {
					a.Notef("schedule %s of unit %s %s", cli.Printable(args[1]), cli.Printable(args[0]), done)
				}
				return err
			})
		},
	}
}
