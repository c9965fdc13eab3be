package bench

import (
	"errors"
	"time"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/bench"
	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
)

func transactCommand(a *cli.App) *cobra.Command {
	var cfg bench.TransactConfig
	c := &cobra.Command{
		Use:   "transact",
		Short: "Measure sales in one partition and over several, on three durable members, beside PostgreSQL",
		Example: `  spacegrid bench transact
  spacegrid bench transact --shapes item --layouts several --via transact --callers 64 --cpuprofile profiles
  spacegrid bench transact --shapes item --layouts several --via script,quorum --callers 192 --delay 20ms`,
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			cfg.Progress = progress(a)
			report, err := bench.Transact(c.Context(), cfg)
			return errors.Join(showReport(a, &report), err)
		},
	}
	p := c.Flags()
	p.IntSliceVar(&cfg.Callers, "callers", nil, "callers at once, each number a row of cells (default 64,1024)")
	p.StringSliceVar(&cfg.Shapes, "shapes", nil, "what a sale buys: item (the only one), items (one of 4,096), cart (three of ten) (default all)")
	p.StringSliceVar(&cfg.Layouts, "layouts", nil, "partitions that a sale touches: one, several (default both)")
	p.StringSliceVar(&cfg.Via, "via", nil, "ways to sell: transact, handler, multi, script, and the baselines change, postgres (one server) and quorum (three servers) (default all)")
	p.IntVar(&cfg.Clients, "clients", 0, "remote clients that the Go callers share; 0 uses the handles of the members")
	p.IntVar(&cfg.Through, "through", 0, "member that all callers use, numbered from 1; 0 spreads them over all members")
	registerCluster(c, &cfg.Members, &cfg.Groups, &cfg.Delay)
	p.StringVar(&cfg.ProfileDir, "cpuprofile", "", "directory that gets a CPU profile of each cell")
	p.DurationVar(&cfg.Load.Duration, "duration", 2500*time.Millisecond, "how long each cell is measured")
	p.DurationVar(&cfg.Load.Warmup, "warmup", 500*time.Millisecond, "how long nothing is counted before that")
	p.Uint64Var(&cfg.Load.Seed, "seed", 1, "seed of the items that are drawn")
	p.IntVar(&cfg.Runs, "runs", 1, "how often each cell is measured; the report has the median")
	return c
}
