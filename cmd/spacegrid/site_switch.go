package main

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/admin/manage"
	"github.com/spacegrid/spacegrid/internal/backup/repo"
	"github.com/spacegrid/spacegrid/internal/backup/schedule"
)

const (
	// switchWait is how long switch waits beyond --drain and the default of --timeout. A host gives a switch up after half of it.
	switchWait = time.Minute
	// storageProbe is how long switch tries to read the backup, before it does without.
	storageProbe = 5 * time.Second
)

func (a *app) siteSwitchCommand() *cobra.Command {
	var drain, wait time.Duration
	c := &cobra.Command{
		Use:   "switch SITE",
		Short: "Make a standby the primary without losing a write; asks the primary",
		Long: `The primary checks the standby, lets running jobs finish, refuses requests, flushes its sinks,
and promotes the standby, which makes a cold start. The old primary then becomes a standby.

The command returns when the new primary serves, if it can read the backup's storage, and
otherwise after the promotion. Unless --timeout is given, it waits for that promotion for
90 seconds beyond --drain.

The switch goes on if this command ends, and the command can be repeated. The exit status
is 5 if the switch was refused or given up; the primary then serves as before.`,
		Args: siteArg,
		RunE: func(c *cobra.Command, args []string) error {
			g, err := a.Dial(c.Context())
			if err != nil {
				return err
			}
			defer func() { _ = g.Close() }() // a remote handle: nothing is lost with it
			limit := a.Flags.Timeout
			if !c.Flags().Changed("timeout") {
				limit += drain + switchWait
			}
			ctx, cancel := context.WithTimeout(c.Context(), limit)
			defer cancel()
			sites := manage.Sites{Grid: g}
			def, unknown := sites.Definition(ctx) // afterwards, this site no longer answers
			if err := sites.Switch(ctx, args[0], drain); err != nil {
				return err
			}
			result := map[string]string{"primary": args[0]}
			if unknown != nil || wait <= 0 {
				return a.showDone(result, "site "+args[0]+" is the primary; spacegrid site status shows it as promoted until it serves")
			}
			if err := a.awaitSwitched(c.Context(), def.To, args[0], wait); err != nil || a.Flags.Output != cli.OutputJSON {
				return err
			}
			return a.JSON(result)
		},
	}
	c.Flags().DurationVar(&wait, "wait", promotionWait, "how long to wait until the site serves; 0 does not wait")
	c.Flags().DurationVar(&drain, "drain", schedule.DefaultDrain, "how long running jobs may take to finish; those that take longer run again when their claim ends")
	return c
}

// awaitSwitched waits until the site that a switch has promoted serves. Only the storage tells that, and a switch does not
// require its credentials, so a storage that cannot be read is no error.
func (a *app) awaitSwitched(ctx context.Context, url, name string, wait time.Duration) error {
	probing, cancel := context.WithTimeout(ctx, storageProbe)
	defer cancel()
	var head repo.Head
	r, err := a.siteRepository(probing, url)
	if err == nil {
		head, err = r.Head(probing)
	}
	if err == nil && head.Primary.Site != name {
		err = errors.New("the backup at that URL does not name it as the primary")
	}
	if err != nil {
		a.Notef("site %s is the primary, but whether it serves yet cannot be read here: %s", name, cli.Printable(strings.TrimPrefix(err.Error(), "--from: ")))
		return nil
	}
	return a.awaitPromoted(ctx, r, &head.Primary, wait)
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
