package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/transfer"
	"github.com/spacegrid/spacegrid/internal/backup/location"
	"github.com/spacegrid/spacegrid/internal/backup/repo"
	"github.com/spacegrid/spacegrid/internal/connect/broker"
	"github.com/spacegrid/spacegrid/internal/disk/store"
)

// backupReader completes a subcommand that reads the storage at --from, with this process's own credentials.
func backupReader(c *cobra.Command, run func(ctx context.Context, r *repo.Repository, args []string) error) *cobra.Command {
	from := c.Flags().String("from", "", "URL of the backup; see spacegrid backup --help")
	c.RunE = func(c *cobra.Command, args []string) error {
		r, err := location.Opener{Secrets: broker.Secrets{LookupEnv: os.LookupEnv}}.Open(*from)
		if err != nil {
			return cli.Usagef("--from: %w", err)
		}
		return run(c.Context(), r, args)
	}
	return c
}

func (a *app) backupListCommand() *cobra.Command {
	c := &cobra.Command{Use: "list --from URL", Short: "List the spans of time that a backup can restore; needs no grid", Args: cobra.NoArgs}
	return backupReader(c, func(ctx context.Context, r *repo.Repository, _ []string) error {
		head, err := r.Head(ctx)
		if err != nil {
			return err
		}
		intact, missing, err := r.Audit(ctx, head.Spans)
		if err != nil {
			return err
		}
		if missing != "" {
			a.Notef("warning: objects are missing, first %s; the times that need them are not listed", missing)
		}
		spans := intact.Restorable()
		if len(spans) == 0 {
			return fmt.Errorf("%w in %s (check the URL)", repo.ErrNoBackup, r.Place)
		}
		return a.Show(spans, spanTable(spans))
	})
}

func spanTable(spans repo.Catalog) *cli.Table {
	t := &cli.Table{Header: []string{"FROM", "UNTIL", "SNAPSHOTS", "NEWEST", "GAP"}}
	for _, s := range spans {
		t.Add(s.Snapshots[0].At.UTC().Format(repo.TimeFormat), s.Until.UTC().Format(repo.TimeFormat), len(s.Snapshots),
			humanize.IBytes(uint64(s.Snapshots[len(s.Snapshots)-1].Bytes)), cmp.Or(s.Gap, "-"))
	}
	return t
}

func (a *app) backupVerifyCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "verify --from URL",
		Short: "Read a whole backup, and name the objects that are damaged or missing; needs no grid",
		Long: `Read every object that a restore could need. Check its checksum, and that the changes
continue each snapshot without a gap. Exit with status 1 if anything is wrong.`,
		Args: cobra.NoArgs,
	}
	return backupReader(c, func(ctx context.Context, r *repo.Repository, _ []string) error {
		report, err := r.Verify(ctx)
		if err != nil {
			return err
		}
		damage := make([]string, len(report.Damage))
		for i, err := range report.Damage {
			damage[i] = err.Error()
			a.Notef("error: %s", cli.Printable(damage[i]))
		}
		err = a.Show(struct {
			OK      bool         `json:"ok"`
			Objects uint64       `json:"objects"`
			Spans   repo.Catalog `json:"spans"`
			Damage  []string     `json:"damage"`
		}{len(damage) == 0, report.Objects, report.Spans, damage}, spanTable(report.Spans))
		if len(damage) > 0 {
			a.Notef("  times that need these objects cannot be restored; if the grid is running: spacegrid backup now NAME")
			return cli.Exit(cli.ExitError)
		}
		if head, err := r.Head(ctx); err == nil && head.Loss != nil {
			a.Notef("warning: objects have disappeared, first %s, and these spans leave out the times that needed them", cli.Printable(head.Loss.Object))
		}
		a.Notef("sound: %d objects", report.Objects)
		return err
	})
}

func (a *app) backupLoadCommand() *cobra.Command {
	var to, as string
	var replace bool
	c := &cobra.Command{
		Use:   "load --from URL [SPACE...]",
		Short: "Load spaces, as they were at a time, into a running grid",
		Long: `Load all spaces, or the named ones, from a backup into a running grid. The whole backup is
first restored into the temporary directory.
` + loadRules,
		Example: `  spacegrid backup load --from s3://bucket/shop --to-time 2026-12-29T11:47:00Z orders --as orders_before`,
	}
	c.Flags().StringVar(&to, "to-time", "", "time to load, with a zone, such as 2026-12-29T11:47:00Z (default: the latest)")
	c.Flags().StringVar(&as, "as", "", "name that the one space gets in the grid")
	registerReplace(c, &replace)
	return backupReader(c, func(ctx context.Context, r *repo.Repository, names []string) (err error) {
		if as != "" && len(names) != 1 {
			return cli.Usagef("--as renames one space: name exactly one")
		}
		temp, err := os.MkdirTemp("", "spacegrid-backup-")
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, os.RemoveAll(temp)) }()
		dir := filepath.Join(temp, "store")
		_, err = store.RestoreWith(ctx, dir, partitionsOfAccount, func(s *store.Store) error {
			at, err := r.Restore(ctx, s, repo.RestoreOptions{To: to})
			if err == nil {
				a.Notef("loading the state at %s", at.UTC().Format(repo.TimeFormat))
			}
			return err
		})
		if err != nil {
			return err
		}
		return transfer.LoadStores(ctx, a.App, []string{dir}, transfer.LoadOptions{Spaces: names, Replace: replace, As: as})
	})
}
