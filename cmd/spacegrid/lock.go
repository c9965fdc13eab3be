package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/admin/lockport"
)

func (a *app) lockCommand() *cobra.Command {
	var o grid.LockOptions
	var try bool
	c := &cobra.Command{
		Use:   "lock NAME -- COMMAND [ARG...]",
		Short: "Run a command while holding a lock",
		Long: `Wait for a lock, run a command, and release the lock when the command ends. The lock is
renewed meanwhile. The command finds its fencing token in SPACEGRID_LOCK_TOKEN, and the
lock's name and id in SPACEGRID_LOCK_NAME and SPACEGRID_LOCK_ID.

If the lock cannot be renewed, the command gets SIGTERM, and SIGKILL when the lease ends.
The exit status is the command's, or 5 if the lock was not acquired or was lost.`,
		Example: `  spacegrid lock migrate -- ./migrate.sh
  spacegrid lock nightly --try -- ./report.sh
  spacegrid lock renders --permits 4 --wait 10m -- ./render.sh
  spacegrid lock scheduler --value 10.0.0.7:8080 -- ./scheduler`,
		Args: cobra.MinimumNArgs(2),
		RunE: func(c *cobra.Command, args []string) error {
			switch {
			case c.ArgsLenAtDash() != 1:
				return cli.Usagef("put -- between the name of the lock and the command")
			case o.Wait < 0 || o.Lease <= 0:
				return cli.Usagef("the wait and the lease must be positive")
			case try && o.Wait > 0:
				return cli.Usagef("give --try or --wait")
			}
			if _, err := exec.LookPath(args[1]); err != nil {
				return cli.Usagef("%w", err)
			}
			return a.withOpenGrid(c.Context(), func(ctx context.Context, g *grid.Grid) error {
				acquire := g.Lock
				if try {
					acquire = g.TryLock
				}
				l, err := acquire(ctx, args[0], o)
				if errors.Is(err, grid.ErrLockHeld) {
					a.Notef("lock %s is held by another", cli.Quoted(args[0]))
					return cli.Exit(cli.ExitConflict)
				}
				if err != nil {
					return err
				}
				return a.runLocked(ctx, l, o.Lease, args[1:])
			})
		},
	}
	c.Flags().DurationVar(&o.Lease, "lease", 15*time.Second, "how long the lock outlives this process if it dies")
	c.Flags().DurationVar(&o.Wait, "wait", 0, "how long to wait for the lock; 0 waits without a limit")
	c.Flags().BoolVar(&try, "try", false, "do not wait if the lock is held")
	c.Flags().IntVar(&o.Permits, "permits", 1, "how many may hold the lock at once")
	c.Flags().StringVar(&o.Value, "value", "", "what spacegrid leader shows for this holder (default: host name and process id)")
	return c
}

// withOpenGrid runs fn with a connection. The command's timeout applies only to connecting.
func (a *app) withOpenGrid(ctx context.Context, fn func(context.Context, *grid.Grid) error) error {
	g, err := a.Dial(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = g.Close() }() // a remote handle: nothing is lost with it
	return fn(ctx, g)
}

// runLocked runs a command and then releases the lock. When ctx ends it asks the command to stop,
// and keeps the lock until it has.
func (a *app) runLocked(ctx context.Context, l *grid.Lock, lease time.Duration, args []string) error {
	cmd := exec.CommandContext(l.Context(), args[0], args[1:]...) //nolint:gosec // the user's own command line
	cmd.Stdin, cmd.Stdout, cmd.Stderr = a.In, a.Out, a.Err
	cmd.Env = append(os.Environ(), "SPACEGRID_LOCK_NAME="+l.Name, "SPACEGRID_LOCK_ID="+l.ID, fmt.Sprint("SPACEGRID_LOCK_TOKEN=", l.Token))
	terminate := func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.Cancel, cmd.WaitDelay = terminate, lease/10 // what is left of the lease when its context ends
	err := cmd.Start()
	if err == nil {
		stop := context.AfterFunc(ctx, func() { _ = terminate() }) // it may have ended already
		err = cmd.Wait()
		stop()
	}
	if lost := context.Cause(l.Context()); lost != nil {
		return lost
	}
	switch released := l.Unlock(ctx); {
	case errors.Is(released, grid.ErrFenced):
		return released
	case released != nil:
		a.Notef("the lock was not released, and expires within %v: %v", lease, released)
	}
	exit, ended := errors.AsType[*exec.ExitError](err)
	if !ended {
		return err
	}
	if status, ok := exit.Sys().(syscall.WaitStatus); ok && status.Signaled() {
		return cli.Exit(128 + int(status.Signal())) // as shells report it
	}
	return cli.Exit(exit.ExitCode())
}

func (a *app) leaderCommand() *cobra.Command {
	var all, follow bool
	c := &cobra.Command{
		Use:   "leader NAME",
		Short: "Print who holds a lock or leads an election",
		Long: `Print the value of the oldest holder of a lock, which is the leader of the election of that
name. The exit status is 3 if the lock is free.`,
		Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			if follow && all {
				return cli.Usagef("give --all or --follow")
			}
			if follow {
				return a.withOpenGrid(c.Context(), func(ctx context.Context, g *grid.Grid) error { return a.followLeader(ctx, g, args[0]) })
			}
			return a.WithGrid(c.Context(), func(ctx context.Context, g *grid.Grid) error {
				values, err := g.LockHolders(ctx, args[0])
				if err != nil {
					return err
				}
				if len(values) == 0 {
					a.Notef("lock %s is free", cli.Quoted(args[0]))
					return cli.Exit(cli.ExitNotFound)
				}
				if !all {
					values = values[:1]
				}
				for _, v := range values {
					err = errors.Join(err, a.showHolder(v))
				}
				return err
			})
		},
	}
	c.Flags().BoolVar(&all, "all", false, "print every holder of a semaphore")
	c.Flags().BoolVar(&follow, "follow", false, "print each new leader until interrupted; an empty value means none")
	return c
}

func (a *app) followLeader(ctx context.Context, g *grid.Grid, name string) error {
	for leader, err := range g.ObserveLeader(ctx, name) {
		if ctx.Err() != nil {
			break
		}
		if err == nil {
			err = a.showHolder(leader)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (a *app) showHolder(value string) error {
	if a.Flags.Output == cli.OutputJSON {
		return a.JSON(map[string]string{"value": value})
	}
	_, err := fmt.Fprintln(a.Out, cli.Printable(value))
	return err
}

func (a *app) allowCommand() *cobra.Command {
	var rate grid.Rate
	var tokens int
	c := &cobra.Command{
		Use:     "allow KEY --count N",
		Short:   "Take tokens from a rate limit",
		Long:    `Take tokens from the rate limit of a key. The exit status is 5 if it has too few.`,
		Example: `  spacegrid allow alerts --count 10 --per 1h && ./page.sh`,
		Args:    cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			return a.WithGrid(c.Context(), func(ctx context.Context, g *grid.Grid) error {
				r, err := g.Allow(ctx, args[0], rate, tokens)
				if err != nil {
					return err
				}
				view := struct {
					Allowed      bool  `json:"allowed"`
					Remaining    int   `json:"remaining"`
					RetryAfterMS int64 `json:"retry_after_ms"`
					ResetAfterMS int64 `json:"reset_after_ms"`
				}{r.Allowed, r.Remaining, lockport.CeilMillis(r.RetryAfter), lockport.CeilMillis(r.ResetAfter)}
				t := &cli.Table{Header: []string{"ALLOWED", "REMAINING", "RETRY AFTER", "RESET AFTER"}}
				t.Add(r.Allowed, r.Remaining, r.RetryAfter.Round(time.Millisecond), r.ResetAfter.Round(time.Millisecond))
				if err := a.Show(view, t); err != nil || r.Allowed {
					return err
				}
				return cli.Exit(cli.ExitConflict)
			})
		},
	}
	c.Flags().IntVar(&rate.Count, "count", 0, "tokens that the limit gains in each period")
	c.Flags().DurationVar(&rate.Per, "per", time.Second, "the period")
	c.Flags().IntVar(&rate.Burst, "burst", 0, "tokens that the limit holds at most (default: the count)")
	c.Flags().IntVar(&tokens, "tokens", 1, "tokens to take; 0 only prints the state")
	return c
}
