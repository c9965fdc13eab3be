package main

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/grid"
)

func (a *app) readerAlterCommand() *cobra.Command {
	var config string
	var wait, force bool
	c := &cobra.Command{
		Use:   "alter NAME --config @FILE",
		Short: "Change, add or remove tables of a reader, while its spaces keep serving",
		Long: `Alter replaces the settings of a reader. Tables are matched by their spaces. A new table is
loaded. One that is left out keeps its entries, in an ordinary space. One with other columns
or another where is read again in the background, and its entries stay readable meanwhile.
The key and load of a space cannot be altered, and its owner only from grid to shared.

If anything is wrong, alter lists the problems and changes nothing. It refuses to leave out a
table that the grid owns while the table lacks writes.

A column that is added, widened or dropped in the database needs no command.`,
		Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			text, err := readReaderConfig(config)
			if err != nil {
				return err
			}
			if err := a.WithGrid(c.Context(), func(ctx context.Context, g *grid.Grid) error { return a.alterReader(ctx, g, args[0], text, force) }); err != nil {
				return err
			}
			return a.afterReaderChange(c, args[0], "altered", wait)
		},
	}
	c.Flags().StringVar(&config, "config", "", "all settings as YAML, or @FILE")
	c.Flags().BoolVar(&wait, "wait", false, "then wait as spacegrid reader wait does")
	c.Flags().BoolVar(&force, "force", false, forceHelp)
	return c
}

func (a *app) alterReader(ctx context.Context, g *grid.Grid, name, config string, force bool) error {
	if r := knownReader(g, name); r != nil {
		if err := a.showReaderNotes(ctx, g, name, r.Kind, config); err != nil {
			return err
		}
	}
	err := g.AlterReader(ctx, name, config, false)
	if !errors.Is(err, grid.ErrConflict) && (!force || !errors.Is(err, grid.ErrUnavailable)) {
		return err
	}
	return a.unlessUndelivered(err, force, func() error { return g.AlterReader(ctx, name, config, true) })
}
