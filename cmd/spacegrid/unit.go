package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/provision"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/autoscale"
	"github.com/spacegrid/spacegrid/internal/admin/unitstore"
	"github.com/spacegrid/spacegrid/internal/server/serve"
)

func (a *app) unitCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "unit",
		Short: "Run, scale and update the instances of a processing unit",
		Long: `A unit's YAML file gives its program, and the limits and targets by which it scales:

  unit: shop
  run: [./shop]
  instances: {min: 3, max: 20}
  target: {concurrency: 40, cpu: 0.7, jobs: 50}
  members: {min: 3}    # optional: start the grid too; secure: true secures it`,
		Example: `  spacegrid unit run shop.yaml
  spacegrid unit status shop
  go build -o shop . && spacegrid unit update shop`,
	}
	c.AddCommand(a.unitListCommand(), a.unitRunCommand(), a.unitApplyCommand(), a.unitStatusCommand(), a.unitScaleCommand(), a.unitUpdateCommand(), a.unitRestartCommand(), a.unitRollbackCommand())
	// A denial names a level on the system space. The rules that include it are the better advice.
	for _, sub := range c.Commands() {
		run := sub.RunE
		sub.RunE = func(c *cobra.Command, args []string) error {
			err := run(c, args)
			if errors.Is(err, grid.ErrDenied) {
				return fmt.Errorf("%w; unit list and unit status take the rule monitor, and the other unit commands take operate", err)
			}
			return err
		}
	}
	return c
}

func (a *app) unitRunCommand() *cobra.Command {
	var state string
	c := &cobra.Command{
		Use: "run FILE", Short: "Apply a declaration, and start and stop its processes on this machine as the load changes", Args: cobra.ExactArgs(1),
		Long: `Run stays in the foreground. Ctrl-C stops its workers, and then its members. If it is
killed, they keep running, and the next "unit run" adopts them. A second "unit run" for the
same unit waits until the first has ended.`,
		RunE: func(c *cobra.Command, args []string) error {
			serve.OutliveReaders() // Ctrl-C also ends a tee, and the processes must still be stopped
			return provision.Run(c.Context(), provision.Config{
				Path: args[0], State: state, Out: a.Err, Addrs: a.Flags.Addrs,
				Dial: func(ctx context.Context, addrs []string) (*grid.Grid, error) {
					dialer := *a.App
					dialer.Flags.Addrs = addrs
					return dialer.Dial(ctx)
				},
			})
		},
	}
	c.Flags().StringVar(&state, "state", "", "directory for logs, copies of the program and records of the processes (default: .spacegrid/UNIT beside the file)")
	return c
}

func (a *app) unitApplyCommand() *cobra.Command {
	return &cobra.Command{
		Use: "apply FILE", Short: "Store a unit's limits and targets in the grid, without starting anything", Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			file, err := provision.ReadFile(args[0])
			if err != nil {
				return err
			}
			return a.WithGrid(c.Context(), func(ctx context.Context, g *grid.Grid) error {
				if err := unitstore.Apply(ctx, g, file.Declaration); err != nil {
					return err
				}
				d, err := unitstore.Declaration(ctx, g, file.Unit)
				if err != nil {
					return fmt.Errorf("the declaration is stored, but cannot be read back: %w", err)
				}
				return a.showDeclaration(d)
			})
		},
	}
}

func (a *app) unitScaleCommand() *cobra.Command {
	var limits autoscale.Range
	var period time.Duration
	c := &cobra.Command{
		Use: "scale UNIT", Short: "Change the limits on a unit's instances", Args: cobra.ExactArgs(1),
		Long: `With --for, the new limits replace the declared ones for that time, and --for 0 ends that
early. Without it, they are stored until the file is applied or run again.`,
		Example: "  spacegrid unit scale shop --min 20 --for 1h",
		RunE: func(c *cobra.Command, args []string) error {
			given := c.Flags().Changed
			if changesLimits := given("min") || given("max"); period < 0 || given("for") && changesLimits == (period == 0) || !given("for") && !changesLimits {
				return cli.Usagef("give --min or --max, if you like with a positive --for; or only --for 0")
			}
			return a.WithGrid(c.Context(), func(ctx context.Context, g *grid.Grid) error {
				d, err := unitstore.Change(ctx, g, args[0], func(d *autoscale.Declaration) {
					next := d.Instances
					if given("min") {
						next.Min = limits.Min
					}
					if given("max") {
						next.Max = limits.Max
					}
					if period > 0 {
						d.Override = autoscale.Override{Instances: next, Until: time.Now().Add(period)}
					} else {
						d.Instances, d.Override = next, autoscale.Override{}
					}
				})
				switch {
				case unitstore.Absent(err):
					return noDeclaration(args[0])
				case err != nil:
					return err
				}
				return a.showDeclaration(d)
			})
		},
	}
	c.Flags().IntVar(&limits.Min, "min", 0, "fewest instances")
	c.Flags().IntVar(&limits.Max, "max", 0, "most instances")
	c.Flags().DurationVar(&period, "for", 0, "how long the limits hold")
	return c
}

func noDeclaration(unit string) error {
	return &space.Error{Code: space.CodeNotFound, Detail: fmt.Sprintf("unit %q has no declaration", unit), Hint: "store one with: spacegrid unit apply FILE"}
}

func (a *app) showDeclaration(d autoscale.Declaration) error {
	if a.Flags.Output == cli.OutputJSON {
		return a.JSON(d)
	}
	fmt.Fprintf(a.Out, "unit %s: %s\n", cli.Printable(d.Unit), describeLimits(d))
	return nil
}

func describeLimits(d autoscale.Declaration) string {
	text := fmt.Sprintf("%d to %d instances", d.Instances.Min, d.Instances.Max)
	if o := d.Override; time.Now().Before(o.Until) {
		text = fmt.Sprintf("%d to %d instances until %s, then %s", o.Instances.Min, o.Instances.Max, o.Until.Local().Format(time.DateTime), text)
	}
	return text
}
