package main

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/admin/manage"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/sys/seal"
)

func (a *app) readerResumeCommand() *cobra.Command {
	var keep string
	var yes, force bool
	c := &cobra.Command{
		Use:   "resume NAME",
		Short: "Resume a reader of a restored grid",
		Long: `A restore pauses every reader. Resume lets one go on, and waits until it is up to date. Tables
that the grid owns get the changes that they lack from the backup. If they are newer than the
grid, nothing is written, and you choose:

  --keep database   the spaces are emptied, and loaded from the tables
  --keep grid       the tables get the entries, and rows without an entry are deleted

The same choice is due when the database of a shared table has lost writes, as in a failover.
--keep grid stops before a delete that would cascade to an entry, unless you add --force.

--keep database loses what clients have written to those spaces since the restore. At a site
that was promoted they go on by themselves, so there it also takes --force: instead, recover
the tail and keep the grid. It has no time limit unless --timeout is given.`,
		Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			switch side := source.Owner(keep); {
			case side != "" && side != source.OwnerDatabase && side != source.OwnerGrid:
				return cli.Usagef("--keep takes database or grid, not %q", keep)
			case side != "" && !yes:
				return cli.Usagef("what only the other side has will be lost: say --yes")
			}
			var pruned source.Pruned
			var shared bool
			err := a.withReader(c, args[0], func(ctx context.Context, g *grid.Grid) (err error) {
				if source.Owner(keep) == source.OwnerDatabase && !force && seal.ParseSite(engine.Router(g).State().Backups()).Generation > 1 {
					return &space.Error{
						Code: space.CodeConflict, Detail: "--keep database would delete what clients have written since this site was promoted; nothing was changed",
						Hint: "run spacegrid site recover and then --keep grid, or accept that loss with --force",
					}
				}
				if source.Owner(keep) == source.OwnerGrid && !force {
					if err := refuseLostDeletes(ctx, g, args[0]); err != nil {
						return err
					}
				}
				shared = sharesTables(g, args[0])
				pruned, err = manage.ResumeReader(ctx, g, args[0], manage.Side{Keep: source.Owner(keep), Cascade: force})
				return err
			})
			if err != nil {
				return err
			}
			if pruned.Rows > 0 {
				a.Notef("rows without an entry that were deleted: %d", pruned.Rows)
			}
			if len(pruned.Skipped) > 0 {
				a.Notef("warning: these tables are not loaded whole, so their rows without an entry stay: %s", cli.Printable(strings.Join(pruned.Skipped, ", ")))
			}
			if shared { // a sale that the tables have refused meanwhile has no job
				return a.waitUntilEqual(c, args[0])
			}
			a.Notef("reader %s is up to date", args[0])
			return nil
		},
	}
	c.Flags().StringVar(&keep, "keep", "", "the side that wins where tables of the grid differ from their spaces: database or grid")
	c.Flags().BoolVar(&yes, "yes", false, "confirm --keep")
	c.Flags().BoolVar(&force, "force", false, "allow --keep database at a site that was promoted, and --keep grid for tables that load on a miss or with deletes that cascade to entries")
	return c
}
