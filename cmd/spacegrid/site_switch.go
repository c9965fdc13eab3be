package main

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/admin/manage"
	"github.com/spacegrid/spacegrid/internal/backup/schedule"
)

// switchWait is how long switch waits beyond --drain and --timeout. A host gives a switch up after half of it.
const switchWait = time.Minute

func (a *app) siteSwitchCommand() *cobra.Command {
	var drain time.Duration
	c := &cobra.Command{
		Use:   "switch SITE",
		Short: "Make a standby the primary without losing a write; asks the primary",
		Long: `The primary checks the standby, lets running jobs finish, refuses requests, flushes its sinks,
and promotes the standby, which makes a cold start. The old primary then becomes a standby.

The switch goes on if this command ends, and the command can be repeated. The exit status
is 5 if the switch was refused or given up; the primary then serves as before.`,
		Args: siteArg,
		RunE: func(c *cobra.Command, args []string) error {
			g, err := a.Dial(c.Context())
			if err != nil {
				return err
			}
			defer func() { _ = g.Close() }() // a remote handle: nothing is lost with it
			ctx, cancel := context.WithTimeout(c.Context(), a.Flags.Timeout+drain+switchWait)
			defer cancel()
			if err := (manage.Sites{Grid: g}).Switch(ctx, args[0], drain); err != nil {
				return err
			}
			return a.showDone(map[string]string{"primary": args[0]}, "site "+args[0]+" is the primary; spacegrid site status shows it as promoted until it serves")
		},
	}
	c.Flags().DurationVar(&drain, "drain", schedule.DefaultDrain, "how long running jobs may take to finish; those that take longer run again")
	return c
}

func (a *app) siteResumeCommand() *cobra.Command {
	var force bool
	c := &cobra.Command{
		Use:   "resume",
		Short: "Give a switch up, or with --force serve although the storage is away",
		Long: `A site is sealed during a switch, after a restart of all its members until it has read its
backup, and when it has stored nothing for --max-lag. It serves again by itself when the
storage is back.

--force does not wait for that. Use it only if you know that no other site has been or
will be promoted meanwhile: both would serve. A site that knows of a promotion refuses.`,
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			return a.WithGrid(c.Context(), func(ctx context.Context, g *grid.Grid) error {
				if err := (manage.Sites{Grid: g}).Resume(ctx, force); err != nil {
					return err
				}
				return a.showDone(map[string]bool{"resumed": true}, "the site serves")
			})
		},
	}
	c.Flags().BoolVar(&force, "force", false, "serve without the storage")
	return c
}

func (a *app) siteRejoinCommand() *cobra.Command {
	var discard bool
	c := &cobra.Command{
		Use:   "rejoin",
		Short: "Make a site that was replaced by a promotion a standby; asks that site",
		Long: `Its members move their data to DIR/left-TIME, restart, and follow the new primary. They keep
the last two such directories. A member that is down does the same when it starts.

The exit status is 5, and nothing is changed, until spacegrid site tail has saved the writes
that the new primary lacks.`,
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			return a.WithGrid(c.Context(), func(ctx context.Context, g *grid.Grid) error {
				if err := (manage.Sites{Grid: g}).Rejoin(ctx, discard); err != nil {
					return err
				}
				return a.showDone(map[string]bool{"released": true}, "the members restart as a standby; spacegrid site status --from URL shows their progress")
			})
		},
	}
	c.Flags().BoolVar(&discard, "discard-tail", false, "do not require that the writes which the new primary lacks have been saved")
	return c
}

// showDone reports a success as JSON, or in words.
func (a *app) showDone(v any, words string) error {
	if a.Flags.Output == cli.OutputJSON {
		return a.JSON(v)
	}
	a.Notef("%s", words)
	return nil
}
