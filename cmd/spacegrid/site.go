package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/admin/manage"
	"github.com/spacegrid/spacegrid/internal/backup/location"
	"github.com/spacegrid/spacegrid/internal/backup/repo"
	"github.com/spacegrid/spacegrid/internal/backup/schedule"
	"github.com/spacegrid/spacegrid/internal/backup/site"
	"github.com/spacegrid/spacegrid/internal/connect/broker"
)

func (a *app) siteCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "site",
		Short: "Keep a standby site, and switch or fail over to it",
		Long: `A standby site follows the backup of the primary site. The two share only that storage.
A switch is planned, and loses nothing. A promotion is for a primary that is gone, and
loses the writes that had not reached the storage.`,
		Example: `  spacegrid backup add dr --to "$URL" --interval 1s --site east     at the primary
  spacegrid serve --dir data --site west --standby-of "$URL"        each member of the standby
  spacegrid site status --from "$URL"
  spacegrid site switch west
  spacegrid site promote west --from "$URL"`,
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error { return c.Help() },
	}
	c.PersistentFlags().BoolFunc("json", "the same as --output json", func(string) error {
		a.Flags.Output = cli.OutputJSON
		return nil
	})
	c.AddCommand(a.siteStatusCommand(), a.sitePromoteCommand(), a.siteForgetCommand())
	c.AddCommand(a.siteSwitchCommand(), a.siteResumeCommand(), a.siteRejoinCommand())
	c.AddCommand(a.siteTailCommand(), a.siteRecoverCommand(), a.siteVerifyCommand())
	return c
}

// siteArg accepts one argument, the name of a site.
func siteArg(c *cobra.Command, args []string) error {
	if err := cobra.ExactArgs(1)(c, args); err != nil {
		return err
	}
	if err := schedule.CheckSite(args[0]); err != nil {
		return cli.Usagef("%w", err)
	}
	return nil
}

func (a *app) siteStatusCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "status [--from URL]",
		Short: "Show each site's role and lag, and what would block its promotion",
		Long: `The stored lag is the age of the oldest write that a failover may lose. The applied lag is
the age of a standby's state. Both grow up to 5 seconds while the primary is idle.

With --from it needs no grid. Without, it asks the grid for the URL.`,
		Args: cobra.NoArgs,
	}
	from := c.Flags().String("from", "", "URL of the backup; see spacegrid backup --help")
	c.RunE = func(c *cobra.Command, _ []string) error {
		ctx, cancel := context.WithTimeout(c.Context(), a.Flags.Timeout)
		defer cancel()
		r, err := a.siteRepository(ctx, *from)
		if err != nil {
			return err
		}
		status, err := site.Read(ctx, r, time.Now)
		if err != nil {
			return err
		}
		return a.showSites(status)
	}
	return c
}

// siteRepository opens the backup that the sites share, with this process's own credentials. If url is empty, it asks the grid.
func (a *app) siteRepository(ctx context.Context, url string) (*repo.Repository, error) {
	if url == "" {
		err := a.WithGrid(ctx, func(ctx context.Context, g *grid.Grid) error {
			def, err := manage.Sites{Grid: g}.Definition(ctx)
			url = def.To
			return err
		})
		if err != nil {
			return nil, fmt.Errorf("without --from URL, the grid is asked for it: %w", err)
		}
	}
	r, err := location.Opener{Secrets: broker.Secrets{LookupEnv: os.LookupEnv}}.Open(url)
	if err != nil {
		return nil, cli.Usagef("--from: %w", err)
	}
	return r, nil
}

func (a *app) showSites(status *site.Status) error {
	t := &cli.Table{Header: []string{"SITE", "ROLE", "GENERATION", "MEMBERS", "STORED LAG", "APPLIED LAG", "BLOCKS A PROMOTION"}}
	for i := range status.Sites {
		s := &status.Sites[i]
		members, stored, applied := "-", "-", "-"
		switch s.Role {
		case site.RoleStandby:
			if members, applied = fmt.Sprintf("%d of %d", s.Members, s.Expect), "loading"; s.AppliedLagSeconds != nil {
				applied = formatLag(*s.AppliedLagSeconds)
			}
		case site.RolePrimary, site.RolePromoted:
			stored = formatLag(status.StoredLagSeconds)
		}
		t.Add(s.Name, s.Role, s.Generation, members, stored, applied, cmp.Or(strings.Join(s.Blocks, "; "), "-"))
	}
	if err := a.Show(status, t); err != nil {
		return err
	}
	if status.MaxLagSeconds > 0 && a.Flags.Output != cli.OutputJSON {
		a.Notef("the primary refuses requests once it has stored nothing for %s (--max-lag)", formatLag(status.MaxLagSeconds))
	}
	return nil
}

// formatLag rounds up, so that a lag is never shown as less than it is.
func formatLag(seconds float64) string {
	const unit = 100 * time.Millisecond
	return (time.Duration(min(seconds, maxShownLag.Seconds())*float64(time.Second)) + unit - 1).Truncate(unit).String()
}

// maxShownLag keeps the age of a time that was never set from overflowing.
const maxShownLag = 100 * 365 * 24 * time.Hour

func (a *app) siteForgetCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "forget SITE --from URL",
		Short: "Delete the reports of a site that is gone, which ends its alarm",
		Long: `A member that still runs reports again within seconds.

If the site was replaced by a promotion, the backup keeps the state that site tail compares
it with, until it has rejoined. --discard-tail gives that up. Should the site return, it
then becomes a standby at once.`,
		Args: siteArg,
	}
	discard := c.Flags().Bool("discard-tail", false, "also give up the writes that only this site has")
	return backupReader(c, func(ctx context.Context, r *repo.Repository, args []string) error {
		head, err := r.Head(ctx)
		for _, p := range head.Primary.Failovers() {
			if err == nil && *discard && p.From == args[0] {
				err = r.NoteTail(ctx, p.Tail(), repo.TailReleased)
			}
		}
		if err != nil {
			return err
		}
		members, err := r.Forget(ctx, args[0])
		if err != nil {
			return err
		}
		return a.showDone(map[string]int{"members": members}, fmt.Sprintf("deleted the reports of %d members of site %s", members, args[0]))
	})
}
