package main

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/grid"
)

func (a *app) readerRefreshCommand() *cobra.Command {
	const leastArgs = 3
	return &cobra.Command{
		Use:   "refresh NAME TABLE COLUMN...",
		Short: "Give the entries of a table that the grid owns the values of some columns",
		Long: `Refresh reads columns from the table again, as after a backfill in SQL, while the space stays
in use. A field keeps a write that the sink has not delivered yet, so stop writing these fields
before the backfill. It then waits as spacegrid reader wait does. If it is interrupted, the
refresh goes on by itself.`,
		Example: "  spacegrid reader refresh shop customers points",
		Args:    cobra.MinimumNArgs(leastArgs),
		RunE: func(c *cobra.Command, args []string) error {
			err := a.WithGrid(c.Context(), func(ctx context.Context, g *grid.Grid) error {
				return g.RefreshReader(ctx, args[0], args[1], args[2:]...)
			})
			if err != nil {
				return err
			}
			return a.waitUntilEqual(c, args[0])
		},
	}
}
