package main

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/server/apply"
)

// applyFlags are the flags of apply.
type applyFlags struct{ dryRun, prune, yes bool }

func (a *app) applyCommand() *cobra.Command {
	var flags applyFlags
	c := &cobra.Command{
		Use:   "apply FILE",
		Short: "Make the spaces, users, readers, sinks, backups and scale settings match a file",
		Long: `Make the grid match a YAML file, and print what differed. The keys are the flags of
space create, reader add, sink add, backup add and scale set. What the file leaves out
stays as it is.

  spaces:
    orders: {key: id, index: [customer], ordered: ["customer,total"]}
  users:
    shop: {rules: ["own:orders"], password-file: shop.password}
  readers:
    crm: {config: {dsn: "env:CRM_DSN", tables: [{table: customers}]}}
  sinks:
    pg: {kind: postgres, required: true, config: {dsn: "env:SHOP_DSN"}}
  backups:
    nightly: {to: "s3://bucket/shop", every: 24h, keep: 14d}
  scale:
    lost-after: 30m

If a difference cannot be altered, nothing is changed. See docs/configure.md.`,
		Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			f, err := apply.Load(args[0])
			if err != nil {
				return a.reportWhole(c, cli.Usagef("%w", err))
			}
			return a.WithGrid(c.Context(), func(ctx context.Context, g *grid.Grid) error {
				return a.reportWhole(c, a.apply(ctx, g, f, flags))
			})
		},
	}
	c.Flags().BoolVar(&flags.dryRun, "dry-run", false, "print the changes without making them")
	c.Flags().BoolVar(&flags.prune, "prune", false, "also drop what the file's sections do not list; a space is dropped with all its entries")
	c.Flags().BoolVar(&flags.yes, "yes", false, "confirm --prune")
	return c
}

// reportWhole prints an error with all its context, and keeps its exit status. Report alone would
// print only the grid's refusal, without the line of the file.
func (a *app) reportWhole(c *cobra.Command, err error) error {
	if err == nil {
		return nil
	}
	a.Report(c, errors.New(err.Error()))
	return cli.Exit(cli.ExitCode(err))
}

func (a *app) apply(ctx context.Context, g *grid.Grid, f *apply.File, flags applyFlags) error {
	t := apply.Target{Grid: g}
	switch _, err := a.Administer(ctx, access.Request{Verb: access.WhoAmI}); {
	case err == nil:
		t.Administer = a.Administer
	case !errors.Is(err, grid.ErrInvalid): // the answer of an open grid
		return err
	}
	plan, err := apply.NewPlan(ctx, t, f, flags.prune)
	if err != nil {
		return fmt.Errorf("%w; nothing was changed", err)
	}
	if len(plan.Unlisted) > 0 {
		a.Notef("not in the file, and kept without --prune: %s", cli.Printable(strings.Join(plan.Unlisted, ", ")))
	}
	changes := plan.Changes()
	switch {
	case len(changes) == 0:
		a.Notef("nothing to change")
		return nil
	case !flags.dryRun && (!flags.prune || flags.yes):
		return plan.Run(ctx, a.showChange)
	}
	for _, change := range changes {
		a.showChange(change)
	}
	if !flags.dryRun {
		return cli.Usagef("nothing was changed, because --prune drops data for good: repeat with --yes")
	}
	a.Notef("dry run: nothing was changed")
	return nil
}

func (a *app) showChange(c apply.Change) {
	if a.Flags.Output == cli.OutputJSON {
		_ = a.JSON(c) // a closed output must not interrupt the changes
		return
	}
	fmt.Fprintln(a.Out, cli.Printable(c.String()))
}
