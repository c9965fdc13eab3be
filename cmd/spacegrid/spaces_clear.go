package main

import (
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/spaceclear"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/server/sinkkinds"
)

func (a *app) spaceClearCommand() *cobra.Command {
	var yes bool
	c := &cobra.Command{
		Use:        "clear NAME --yes",
		SuggestFor: []string{"truncate", "flush", "empty"},
		Short:      "Remove all entries of a space, and keep its definition",
		Long: `Remove all entries of a space. Its definition, indexes and open views stay.

It removes structures, archived entries and jobs that wait for their time too. A job that
is running stays: the command then says so and exits with status 5. Dead jobs are in a
space of their own.

It is not atomic. Entries that are written meanwhile may stay, and so may the writes to an
eventual space that another process has not committed yet. After a failure, repeat it. It
has no time limit unless you give --timeout.

Watches and sinks get every removal, with the cause "cleared"; waiting jobs and the entries
of a space with an archive have the cause "deleted". A PostgreSQL sink follows its
delete_on: by default it deletes their rows, but keeps those of cleared entries in a table
that is mapped with existing: true. If the cause "deleted" would delete such rows, the
command refuses. It also refuses the space of a reader.`,
		Example: `  spacegrid space clear carts --yes`,
		Args:    cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			if !yes {
				return cli.Usagef("clearing %q removes all its entries for good, and its sinks may delete them too: repeat with --yes", args[0])
			}
			return a.WithGrid(c.Context(), func(ctx context.Context, g *grid.Grid) error {
				def, err := g.Describe(ctx, args[0])
				if err != nil {
					return err
				}
				if !c.Flags().Changed("timeout") {
					ctx = c.Context() // each request still has the grid's default timeout
				}
				return a.clearSpace(ctx, g, &def)
			})
		},
	}
	c.Flags().BoolVar(&yes, "yes", false, "confirm the removal")
	return c
}

func (a *app) clearSpace(ctx context.Context, g *grid.Grid, def *space.Definition) error {
	if err := spaceclear.Check(def); err != nil {
		return err
	}
	for _, s := range g.Sinks() {
		if (s.Spaces == nil || slices.Contains(s.Spaces, def.Name)) && sinkkinds.TellsClearFromDelete(s.Kind, s.Config, def.Name) {
			if err := spaceclear.CheckCause(ctx, g, def, s.Name); err != nil {
				return err
			}
		}
	}
	o, err := spaceclear.Clear(ctx, g, def)
	if access.Refused(err) && o.Removed == 0 {
		return fmt.Errorf("nothing was removed: %w", err)
	} else if err != nil {
		return fmt.Errorf("space %q is not cleared, and at least %d of its entries were removed: %w", def.Name, o.Removed, err)
	}
	t := &cli.Table{Header: []string{"REMOVED", "CLAIMED", "LEFT"}}
	t.Add(o.Removed, o.Claimed, o.Left)
	if err := a.Show(o, t); err != nil {
		return err
	}
	if o.Left > 0 {
		a.Notef("warning: the space has entries again, which were written or released meanwhile")
	}
	if o.Claimed > 0 {
		return &space.Error{
			Code: space.CodeClaimed, Detail: fmt.Sprintf("space %q keeps the jobs that workers have claimed (%d); the other entries were removed", def.Name, o.Claimed),
			Hint: "stop its workers or let the jobs end, and repeat the command",
		}
	}
	return nil
}
