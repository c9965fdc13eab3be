package bench

import (
	"errors"
	"time"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/bench"
	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
)

func tpcbCommand(a *cli.App) *cobra.Command {
	var cfg bench.TPCBConfig
	var groups int
	c := &cobra.Command{
		Use:   "tpcb",
		Short: "Measure pgbench's TPC-B-like transaction as a handler on three durable members, beside PostgreSQL",
		Long: `Measure pgbench's TPC-B-like transaction as a handler on durable members, each in its own
process, called through one Go client. The peer is pgbench with a stored procedure, on one
PostgreSQL server and on three with quorum commit. The command fails if the balances are
wrong after a run.`,
		Example: `  spacegrid bench tpcb
  spacegrid bench tpcb --via spacegrid,quorum --scale 1 --callers 64 --delay 20ms`,
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			// The library reads zero as the default, which would hide a mistake here.
			if min(cfg.Scale, cfg.Accounts, cfg.Callers, cfg.Connections, cfg.Members, cfg.Runs) <= 0 || min(cfg.Load.Duration, cfg.Load.Warmup) <= 0 || groups < 0 {
				return errors.New("--scale, --accounts, --callers, --connections, --members, --runs, --duration and --warmup must be above 0, and --groups at least 0")
			}
			var err error
			if cfg.Start, err = startMembers(); err != nil {
				return err
			}
			cfg.Start.Groups, cfg.Progress = groups, progress(a)
			report, err := bench.TPCB(c.Context(), cfg)
			return errors.Join(showReport(a, &report), err)
		},
	}
	p := c.Flags()
	p.IntVar(&cfg.Scale, "scale", 10, "branches, each with 10 tellers and --accounts accounts")
	p.IntVar(&cfg.Accounts, "accounts", 100_000, "accounts of each branch")
	p.IntVar(&cfg.Callers, "callers", 256, "callers at once")
	p.IntVar(&cfg.Connections, "connections", 256, "most connections of pgbench, which otherwise has one for each caller")
	p.StringSliceVar(&cfg.Via, "via", nil, "systems to measure: spacegrid, postgres (one server), quorum (three servers) (default all)")
	registerCluster(c, &cfg.Members, &groups, &cfg.Delay)
	p.DurationVar(&cfg.Load.Duration, "duration", 5*time.Second, "how long each system is measured")
	p.DurationVar(&cfg.Load.Warmup, "warmup", time.Second, "how long nothing is counted before that")
	p.Uint64Var(&cfg.Load.Seed, "seed", 1, "seed of the transactions that are drawn")
	p.IntVar(&cfg.Runs, "runs", 1, "how often each system is measured; the report has the median")
	return c
}
