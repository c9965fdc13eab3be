package chaos

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/internal/proof/chaos"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/workload"
	"github.com/spacegrid/spacegrid/internal/server/serve"
)

// memberCommand is spacegrid serve with the handlers that workloads call.
func memberCommand(a *cli.App) *cobra.Command {
	p := serve.Process{Out: a.Err, Opened: func(_ context.Context, g *grid.Grid) error { return workload.Host(g) }}
	c := &cobra.Command{
		Use: chaos.MemberCommand, Short: "Run a member with the handlers that workloads call", Hidden: true, Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			p.Config.Units = append(p.Config.Units, workload.Unit)
			return p.RunMember(c.Context())
		},
	}
	p.Register(c)
	retention := c.Flags().Duration("retention", 0, "how long the changelog keeps changes (default 10m)")
	p.Config.Tune = func(n *cluster.NodeConfig) { n.Retention = *retention }
	return c
}
