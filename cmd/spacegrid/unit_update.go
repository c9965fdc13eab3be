package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/autoscale"
	"github.com/spacegrid/spacegrid/internal/admin/unitstore"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

// updateSilence is how long an update is followed while its provisioner publishes nothing. That is
// normal while the only member restarts.
const updateSilence = 3 * time.Minute

func (a *app) unitUpdateCommand() *cobra.Command {
	var r autoscale.Request
	c := &cobra.Command{
		Use: "update UNIT", Short: "Replace a unit's processes by the program as it is now, and roll back if it fails", Args: cobra.ExactArgs(1),
		Long: `The unit's provisioner reads "run" from its file again, and copies the program. It tries one
new worker, then replaces the workers a quarter at a time, and then restarts its members one
by one. It rolls back if a new instance ends, does not become ready, or fails more calls
than the old ones.

The command says what the update waits for, and succeeds only when every instance runs the
version. It exits with status 1 after a rollback, and if instances that the provisioner has
not started run another program. If it is interrupted, the update goes on.`,
		RunE: func(c *cobra.Command, args []string) error { return a.changeVersion(c.Context(), args[0], r) },
	}
	c.Flags().BoolVar(&r.MembersFirst, "members-first", false, "restart the members before any worker; a version that adds a method needs this")
	return c
}

func (a *app) unitRestartCommand() *cobra.Command {
	return &cobra.Command{
		Use: "restart UNIT", Short: "Replace a unit's processes by new ones of the same version", Args: cobra.ExactArgs(1),
		Long: `The unit's provisioner replaces its workers a quarter at a time, and then restarts its members
one by one, also if the unit is not ready on them. It does not read its file again.

The command says what the restart waits for. It exits with status 1 if a new process ends or
does not become ready, or if the unit has instances that the provisioner has not started.`,
		RunE: func(c *cobra.Command, args []string) error {
			return a.changeVersion(c.Context(), args[0], autoscale.Request{Restart: true})
		},
	}
}

func (a *app) unitRollbackCommand() *cobra.Command {
	return &cobra.Command{
		Use: "rollback UNIT", Short: "Cancel the running update, or return to the previous version; data is not rolled back", Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			return a.changeVersion(c.Context(), args[0], autoscale.Request{Rollback: true})
		},
	}
}

// changeVersion sends a request to the unit's provisioner, and waits for the outcome.
func (a *app) changeVersion(ctx context.Context, unit string, r autoscale.Request) error {
	g, err := a.Dial(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = g.Close() }() // a remote handle has nothing to lose
	r.ID = rand.Text()
	before, err := a.sendRequest(ctx, g, unit, r)
	if err != nil {
		return err
	}
	u, err := a.awaitUpdate(ctx, g, unit, r.ID)
	if err == nil && a.Flags.Output == cli.OutputJSON {
		err = a.JSON(u)
	}
	if u.Warning != "" {
		a.Notef("warning: %s", cli.Printable(u.Warning))
	}
	switch cancelled := r.Rollback && before.State == autoscale.UpdateRunning && before.To == u.To; {
	case err != nil:
		return err
	case u.State == autoscale.UpdateRefused:
		return fmt.Errorf("nothing was changed: %s", u.Detail)
	case u.State == autoscale.UpdateIncomplete:
		return fmt.Errorf("the update is incomplete: %s; restart that with this version's program, and spacegrid unit status shows when it is done", u.Detail)
	case u.State == autoscale.UpdateFailed && cancelled:
		a.Notef("the restart was cancelled; unit %s runs version %s", unit, u.From)
	case u.State == autoscale.UpdateFailed:
		return fmt.Errorf("not every instance of unit %s was restarted: %s", unit, u.Detail)
	case u.State == autoscale.UpdateDone && r.Restart:
		a.Notef("unit %s has been restarted, and runs version %s", unit, u.To)
	case u.State == autoscale.UpdateDone:
		a.Notef("unit %s runs version %s: %s", unit, u.To, cli.Printable(u.Detail))
	case cancelled:
		a.Notef("the update to version %s was cancelled; unit %s runs version %s", u.To, unit, u.From)
	default:
		return fmt.Errorf("version %s was rolled back, and unit %s runs version %s: %s", u.To, unit, u.From, u.Detail)
	}
	return nil
}

// sendRequest returns the update that came before the request.
func (a *app) sendRequest(ctx context.Context, g *grid.Grid, unit string, r autoscale.Request) (autoscale.Update, error) {
	ctx, cancel := context.WithTimeout(ctx, a.Flags.Timeout)
	defer cancel()
	s, err := unitstore.Status(ctx, g, unit)
	switch {
	case unitstore.Absent(err), err == nil && (s.Stopped || s.Away(time.Now())):
		return s.Update, &space.Error{
			Code: space.CodeNotFound, Detail: fmt.Sprintf("no provisioner runs unit %q", unit),
			Hint: "start one with: spacegrid unit run FILE; on Kubernetes, use kubectl rollout",
		}
	case err != nil:
		return s.Update, err
	case r.Restart && !s.CanRestart:
		return s.Update, fmt.Errorf("nothing was changed: the provisioner of unit %q is of an earlier release, and cannot restart it (kill it, and a new spacegrid unit run adopts its processes)", unit)
	}
	if err = unitstore.PutRequest(ctx, g, unit, r); errors.Is(err, grid.ErrExists) {
		err = &space.Error{Code: space.CodeExists, Detail: "another update or rollback is waiting for the provisioner", Hint: "try again in a few seconds"}
	}
	return s.Update, err
}

// awaitUpdate follows the update of a request until it has ended and the processes have followed
// its outcome. The provisioner limits each of its waits.
func (a *app) awaitUpdate(ctx context.Context, g *grid.Grid, unit, request string) (seen autoscale.Update, _ error) {
	sent, heard := time.Now(), time.Now()
	var published time.Time
	for backoff.Pause(ctx, scaleEvery) {
		reading, cancel := context.WithTimeout(ctx, a.Flags.Timeout)
		s, err := unitstore.Status(reading, g, unit)
		cancel()
		if err == nil && !s.At.Equal(published) {
			published, heard = s.At, time.Now()
		}
		switch u := s.Update; {
		case time.Since(heard) > updateSilence:
			return seen, fmt.Errorf("the provisioner has been silent for %v, and the next one rolls back an unfinished update: %w", updateSilence, errors.Join(grid.ErrIndeterminate, err))
		case err != nil:
		case u.Request != request && seen.Request != "":
			return seen, errors.New("a later update or rollback has replaced this one; spacegrid unit status shows it")
		case u.Request != request && time.Since(sent) > unitstore.RequestLease+autoscale.Heartbeat:
			return seen, fmt.Errorf("the provisioner has not taken the request within %v, and it has expired; spacegrid unit status shows why", unitstore.RequestLease)
		case u.Request != request:
		case u.State == autoscale.UpdateRunning || u.Waits != "":
			a.noteProgress(seen, u)
			seen = u
		// A provisioner of release 0.5 does not say that it waits for the processes of a rejected version.
		case s.CanRestart || u.State != autoscale.UpdateRolledBack || !slices.ContainsFunc(s.Processes, func(p autoscale.Process) bool { return p.Version == u.To }):
			return u, nil
		}
	}
	return seen, fmt.Errorf("the update goes on, and spacegrid unit status shows it: %w", ctx.Err())
}

// noteProgress prints what has changed in an update.
func (a *app) noteProgress(seen, u autoscale.Update) {
	switch {
	case u.Detail == seen.Detail:
	case u.State == autoscale.UpdateRunning:
		a.Notef("%s → %s: %s", u.From, u.To, cli.Printable(u.Detail))
	case u.State == autoscale.UpdateRolledBack:
		a.Notef("%s → %s: rolling back: %s", u.From, u.To, cli.Printable(u.Detail))
	}
	if u.Waits != "" && u.Waits != seen.Waits {
		a.Notef("  waiting for %s", cli.Printable(u.Waits))
	}
}
