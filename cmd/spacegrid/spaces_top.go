package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/admin/hotkeys"
	"github.com/spacegrid/spacegrid/internal/status/overview"
)

func (a *app) topCommand() *cobra.Command {
	return &cobra.Command{
		Use: "top [SPACE]", Short: "Show the operations per second of each space, or the hot keys of one", Args: cobra.MaximumNArgs(1),
		Long: "The figures are estimates from a sample of the last seconds. Hot keys take the right to read the whole space.",
		RunE: func(c *cobra.Command, args []string) error {
			if len(args) == 0 {
				return a.showSpaceRates(c.Context())
			}
			return a.WithGrid(c.Context(), func(ctx context.Context, g *grid.Grid) error {
				r, err := hotkeys.Read(ctx, g, args[0])
				if err != nil {
					return err
				}
				if len(r.Missing) > 0 {
					a.Notef("not counted, because they did not answer: %s", strings.Join(r.Missing, ", "))
				}
				t := &cli.Table{Header: []string{"KEY", "OPERATIONS/S"}}
				for _, k := range r.Keys {
					t.Add(keyCell(k.Key), fmt.Sprintf("%.1f", k.Rate))
				}
				return a.Show(r, t)
			})
		},
	}
}

func (a *app) showSpaceRates(ctx context.Context) error {
	var v overview.View
	if err := a.inquire(ctx, "overview", &v); err != nil {
		return err
	}
	spaces := slices.DeleteFunc(v.Spaces, func(s overview.Space) bool { return s.Rates == nil })
	slices.SortStableFunc(spaces, func(x, y overview.Space) int {
		return cmp.Compare(y.Rates.Reads+y.Rates.Writes, x.Rates.Reads+x.Rates.Writes)
	})
	if len(spaces) == 0 {
		a.Notef("there are no rates yet: the members have just started, or run an older release")
	}
	t := &cli.Table{Header: []string{"SPACE", "READS/S", "WRITES/S"}}
	for _, s := range spaces {
		t.Add(s.Name, fmt.Sprintf("%.1f", s.Rates.Reads), fmt.Sprintf("%.1f", s.Rates.Writes))
	}
	return a.Show(spaces, t)
}
