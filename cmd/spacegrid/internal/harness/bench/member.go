package bench

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/surge"
	"github.com/spacegrid/spacegrid/internal/proof/delay"
	"github.com/spacegrid/spacegrid/internal/proof/tpcb"
	"github.com/spacegrid/spacegrid/internal/server/serve"
)

// memberCommand is spacegrid serve with what benchmarks add to a member's process.
func memberCommand(a *cli.App) *cobra.Command {
	p := serve.Process{Out: a.Err}
	c := &cobra.Command{Use: "member", Short: "Run one member of a benchmark", Hidden: true, Args: cobra.NoArgs}
	p.Register(c)
	roundTrip := c.Flags().Duration("delay", 0, "round trip to add to the connections to other members")
	deploy := c.Flags().Bool("tpcb", false, "deploy the unit of bench tpcb")
	deploySurge := c.Flags().Bool("surge", false, "deploy the unit of bench surge")
	c.MarkFlagsMutuallyExclusive("tpcb", "surge")
	c.RunE = func(c *cobra.Command, _ []string) error {
		if err := delay.Check(*roundTrip); err != nil {
			return err
		}
		p.Config.Tune = delay.Tune(*roundTrip)
		if *deploy {
			p.Config.Units = append(p.Config.Units, tpcb.Name)
			p.Ready = func(ctx context.Context, g *grid.Grid) error { return tpcb.Unit().Deploy(ctx, g) }
		}
		if *deploySurge {
			p.Config.Units = append(p.Config.Units, surge.UnitName)
			p.Ready = func(ctx context.Context, g *grid.Grid) error { return surge.Unit().Deploy(ctx, g) }
		}
		return p.RunMember(c.Context())
	}
	return c
}
