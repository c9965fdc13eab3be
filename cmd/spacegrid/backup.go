package main

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/admin/manage"
	"github.com/spacegrid/spacegrid/internal/backup/location"
	"github.com/spacegrid/spacegrid/internal/backup/repo"
	"github.com/spacegrid/spacegrid/internal/backup/schedule"
	"github.com/spacegrid/spacegrid/internal/sys/seal"
)

func (a *app) backupCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "backup",
		Short: "Back up on a schedule, to restore any point in time",
		Long: `A backup writes full snapshots on a schedule, and the changes between them every few
seconds. One URL names its place:

  s3://BUCKET/PREFIX    with endpoint=https://HOST, region=NAME, path-style=true, ca=REF,
                        access-key=REF and secret-key=REF, or credentials=iam
                        (default: $AWS_ACCESS_KEY_ID and $AWS_SECRET_ACCESS_KEY)
  file:///PATH          a directory that all members share

Both take encryption-key=REF. REF is env:NAME or file:PATH, never the secret itself.

To restore, start members with empty data directories, --restore-from URL and, unless you
want the latest, --restore-to TIME.`,
		Example: `  spacegrid backup add nightly --to 's3://bucket/shop?encryption-key=file:/run/secrets/key'
  spacegrid backup status
  spacegrid serve --dir data --restore-from file:///backup/shop --restore-to 2026-12-29T11:47:00Z`,
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error { return c.Help() },
	}
	var takeOver bool
	resume := a.backupVerb("resume", "Test a paused backup's storage, and continue it", func(b manage.Backups, ctx context.Context, name string) error {
		return b.Resume(ctx, name, takeOver)
	})
	resume.Flags().BoolVar(&takeOver, "take-over", false, "continue the backups of another cluster, which this one replaces")
	c.AddCommand(
		a.backupAddCommand(), a.backupStatusCommand(), a.backupNowCommand(), resume,
		a.backupVerb("pause", "Stop a backup until it is resumed", manage.Backups.Pause),
		a.backupVerb("remove", "End a backup, and leave what it has written", manage.Backups.Remove),
		a.backupListCommand(), a.backupVerifyCommand(), a.backupLoadCommand(),
	)
	return c
}

// backupVerb returns a subcommand that does one thing to a named backup.
func (a *app) backupVerb(verb, short string, do func(b manage.Backups, ctx context.Context, name string) error) *cobra.Command {
	return &cobra.Command{
		Use: verb + " NAME", Short: short, Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			return a.WithGrid(c.Context(), func(ctx context.Context, g *grid.Grid) error { return do(manage.Backups{Grid: g}, ctx, args[0]) })
		},
	}
}

// daysFlag is a duration that may be given in days.
type daysFlag struct{ d *time.Duration }

func (f daysFlag) String() string { return schedule.FormatDuration(*f.d) }
func (daysFlag) Type() string     { return "duration" }

func (f daysFlag) Set(text string) (err error) {
	*f.d, err = schedule.ParseDuration(text)
	return err
}

func (a *app) backupAddCommand() *cobra.Command {
	def := schedule.Definition{Every: schedule.DefaultEvery, Keep: schedule.DefaultKeep, Interval: schedule.DefaultInterval}
	c := &cobra.Command{
		Use:   "add NAME --to URL",
		Short: "Add a backup, or change its settings",
		Long: `The members first test the storage by writing, reading and deleting an object. The first
snapshot starts at once; spacegrid backup now waits for one. spacegrid backup --help
describes the URL.`,
		Example: `  spacegrid backup add nightly --to s3://bucket/shop --every 24h --keep 14d`,
		Args:    cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			def.Name = args[0]
			if err := cmp.Or(def.Complete(), location.Check(def.To)); err != nil {
				return cli.Usagef("%w", err)
			}
			return a.WithGrid(c.Context(), func(ctx context.Context, g *grid.Grid) error {
				if !c.Flags().Changed("max-lag") && seal.ParseSite(engine.Router(g).State().Backups()).Name != "" {
					old, err := manage.Sites{Grid: g}.Definition(ctx)
					if err != nil {
						return fmt.Errorf("nothing was changed, because the --max-lag to keep cannot be read: %w", err)
					}
					if old.Name == def.Name {
						def.MaxLag = old.MaxLag
					}
				}
				return manage.Backups{Grid: g}.Add(ctx, def)
			})
		},
	}
	c.Flags().StringVar(&def.To, "to", "", "URL of the storage: s3://BUCKET/PREFIX or file:///PATH")
	c.Flags().Var(daysFlag{&def.Every}, "every", "time between two full snapshots")
	c.Flags().Var(daysFlag{&def.Keep}, "keep", "how far back a restore can go")
	c.Flags().Var(daysFlag{&def.Interval}, "interval", "time between two uploads of changes, and so about the most that a restore loses")
	c.Flags().StringVar(&def.Site, "site", "", "name of this site, which lets standby sites follow the backup; see spacegrid site --help")
	c.Flags().DurationVar(&def.MaxLag, "max-lag", 0, "with a site: refuse requests when nothing has been stored for this long, so that two sites never serve; 0 serves on (default: as before, or 0)")
	return c
}

func (a *app) backupStatusCommand() *cobra.Command {
	return &cobra.Command{
		Use: "status", Short: "Show the backups of the grid, and up to when each can be restored", Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			return a.WithGrid(c.Context(), func(ctx context.Context, g *grid.Grid) error {
				all, err := manage.Backups{Grid: g}.Status(ctx)
				if err != nil {
					return err
				}
				return a.showBackups(all)
			})
		},
	}
}

func (a *app) backupNowCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "now NAME",
		Short: "Take a snapshot, and wait until it can be restored",
		Long:  "The snapshot has every write that was acknowledged before. --timeout applies only to connecting.",
		Args:  cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			g, err := a.Dial(c.Context())
			if err != nil {
				return err
			}
			defer func() { _ = g.Close() }() // a remote handle: nothing is lost with it
			s, err := manage.Backups{Grid: g}.Now(c.Context(), args[0])
			if err != nil {
				return err
			}
			return a.showBackups([]schedule.Status{*s})
		},
	}
}

func (a *app) showBackups(all []schedule.Status) error {
	t := &cli.Table{Header: []string{"BACKUP", "STATE", "HOST", "UNTIL", "EVERY", "KEEP", "TO"}}
	for _, s := range all {
		until := "-"
		if n := len(s.Spans); n > 0 {
			until = s.Spans[n-1].Until.UTC().Format(repo.TimeFormat)
		}
		t.Add(s.Name, s.State, cmp.Or(s.Host, "-"), until, schedule.FormatDuration(s.Every), schedule.FormatDuration(s.Keep), s.To)
	}
	err := a.Show(all, t)
	for _, s := range all {
		if s.Trouble != "" {
			a.Notef("%s: %s", s.Name, cli.Printable(s.Trouble))
		}
		if n := len(s.Spans); n > 1 {
			a.Notef("%s has its last gap after %s: %s", s.Name, s.Spans[n-2].Until.UTC().Format(repo.TimeFormat), cli.Printable(s.Spans[n-2].Gap))
		}
	}
	return err
}
