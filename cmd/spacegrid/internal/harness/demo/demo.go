package demo

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/cmd/internal/ticketsale"
	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/harness"
	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/harness/shop"
	"github.com/spacegrid/spacegrid/grid"
)

// Serve gives a command the flags of a member. The function that it returns runs such a member until ctx ends,
// and calls deploy after the grid has opened and before its ports do.
type Serve func(*cobra.Command) func(ctx context.Context, deploy func(context.Context, *grid.Grid) error) error

// Command returns spacegrid demo. serve runs its members.
func Command(a *cli.App, serve Serve) *cobra.Command {
	var released harness.Released
	config := ticketsale.Config{MemberCommand: []string{"demo", "member", "--durability", "disk"}, Prepare: released.Use, Progress: a.Err}
	c := &cobra.Command{
		Use:   "demo",
		Short: "Run a ticket sale on three processes, and kill one of them",
		Long: `Put the seats of a venue on sale in a grid of three member processes, let a
crowd of buyers in, kill the process that leads most of the sales, start it
again, and prove from the buyers' receipts and from the stores on disk that no
seat was sold twice and no sale was lost. Everything runs on loopback, with its
data in a temporary folder that is removed.`,
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if err := config.Check(); err != nil {
				return cli.Usagef("%w", err)
			}
			if err := released.Check(); err != nil {
				return err
			}

			report, err := ticketsale.Run(c.Context(), config)
			if err != nil {
				return err
			}
			return showReport(a, report)
		},
	}
	config.Register(c.Flags())
	released.Register(c)
	c.AddCommand(memberCommand(a, serve), splitCommand(a), shop.Command(a), shop.SaleCommand(a))
	return c
}

func showReport(a *cli.App, r *ticketsale.Report) error {
	var err error
	if a.Flags.Output == cli.OutputJSON {
		err = a.JSON(r)
	} else {
		err = r.WriteText(a.Out)
	}
	if err != nil {
		return err
	}

	r.WriteProblems(a.Err)
	if !r.OK {
		return cli.Exit(cli.ExitError)
	}
	return nil
}

// memberCommand is serve with the box office deployed. Later releases run it too, with --released.
func memberCommand(a *cli.App, serve Serve) *cobra.Command {
	c := &cobra.Command{
		Use:    "member",
		Short:  "Run one member of the demo, with the box office deployed",
		Hidden: true,
		Args:   cobra.NoArgs,
	}
	run := serve(c)
	c.RunE = func(c *cobra.Command, _ []string) error {
		ctx, cancel := ticketsale.UntilEOF(c.Context(), a.In)
		defer cancel()
		return run(ctx, func(ctx context.Context, g *grid.Grid) error { return ticketsale.Deploy(ctx, g, a.Out) })
	}
	return c
}
