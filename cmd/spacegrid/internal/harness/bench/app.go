package bench

import (
	"errors"
	"io"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/bench"
	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/internal/proof/apps"
	"github.com/spacegrid/spacegrid/internal/proof/apps/peer"
	"github.com/spacegrid/spacegrid/internal/server/serve"
	"github.com/spacegrid/spacegrid/processingunit"
)

func appCommand(a *cli.App) *cobra.Command {
	var cfg bench.AppConfig
	var plot string
	c := &cobra.Command{
		Use:   "app",
		Short: "Measure whole applications, on a grid and on PostgreSQL alone",
		Long: `Send HTTP requests with request ids to applications on tables of PostgreSQL: a sale of
seats, a shop, and a workload derived from TPC-C. Each runs on a grid, and on net/http and
pgx with stored functions or ordinary statements, on one server or on three with quorum
commit. A run counts once its background work has drained and its tables are right. The
report has the processor time of every process, and the capacity: one second divided by
the time of the busiest one. It needs Linux and PostgreSQL.`,
		Example: `  spacegrid bench app --workloads hold --sides spacegrid,function-3 --runs 3
  spacegrid bench app --workloads hold --sides spacegrid,function-1 --rate 1000
  spacegrid bench app --workloads shop --sides spacegrid --profile profiles
  spacegrid bench app --workloads tpcc-routed --sides spacegrid --members 3,6,9 --groups fewest --warehouses 24 --scale 0.25 --plot tpcc.svg`,
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) (err error) {
			if cfg.Program, err = os.Executable(); err != nil {
				return err
			}
			cfg.Progress = progress(a)
			report, err := bench.App(c.Context(), cfg)
			if err == nil {
				err = writePlot(plot, func(w io.Writer) error { return bench.PlotApps(w, report.Apps) })
			}
			return errors.Join(showReport(a, &report), err)
		},
	}
	p := c.Flags()
	p.StringSliceVar(&cfg.Workloads, "workloads", nil, "some of "+strings.Join(apps.Names(), ", ")+" (default all)")
	p.StringSliceVar(&cfg.Sides, "sides", nil, "some of spacegrid, function-1, function-3, statements-1, statements-3 (default all)")
	p.IntVar(&cfg.Load.Clients, "connections", 256, "HTTP connections, each with one request at a time")
	p.Float64Var(&cfg.Load.Rate, "rate", 0, "requests due a second, whatever the answers (open load); 0 asks again after each answer")
	p.DurationVar(&cfg.Load.Duration, "duration", 10*time.Second, "how long each run sends requests")
	p.DurationVar(&cfg.Load.Warmup, "warmup", time.Second, "how long nothing is counted before that")
	p.IntVar(&cfg.Runs, "runs", 1, "how often each workload is measured on each side, in turns; the report has the medians")
	p.IntSliceVar(&cfg.Members, "members", []int{3}, "numbers of durable members, which are measured in turns")
	p.IntSliceVar(&cfg.Workers, "workers", []int{0}, "numbers of workers, each of which is measured with each number of members")
	p.StringVar(&cfg.Entry, "entry", "all", "processes over which the connections are spread evenly: all, members or workers")
	p.StringVar(&cfg.Groups, "groups", "", "raft groups: a number or a policy such as fewest (default: as for spacegrid serve)")
	p.IntVar(&cfg.Partitions, "partitions", 0, "partitions (default: as for spacegrid serve)")
	p.IntVar(&cfg.Procs, "gomaxprocs", 1, "GOMAXPROCS of each member and worker, and of a peer's HTTP server")
	p.IntVar(&cfg.Pool, "pool", 32, "connections of a peer to PostgreSQL")
	p.Float64Var(&cfg.Scale, "scale", 1, "factor for the numbers of seats, items and warehouses")
	p.IntVar(&cfg.Warehouses, "warehouses", 0, "warehouses of TPC-C (default: 4 times --scale); a scale below 1 still makes each one smaller")
	p.IntVar(&cfg.Existing, "existing", 0, "orders that the sale and the shop have before a run")
	p.StringVar(&cfg.ProfileDir, "profile", "", "directory that gets CPU and allocation profiles of each member and worker")
	p.StringVar(&plot, "plot", "", "file to draw each workload's capacity against processes into, as SVG")
	return c
}

// appUnitCommand is the program that member.Main makes of a workload's unit. That program's flags follow the workload's name.
func appUnitCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use: "app-unit WORKLOAD", Short: "Run one member or worker of bench app", Hidden: true, DisableFlagParsing: true, Args: cobra.MinimumNArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			w, err := apps.Named(args[0])
			if err != nil {
				return err
			}
			program := (&serve.Program{Process: serve.Process{Out: a.Err}, Units: []*processingunit.Unit{w.Unit()}}).Command()
			program.SetArgs(args[1:])
			return program.ExecuteContext(c.Context())
		},
	}
}

func appPeerCommand() *cobra.Command {
	var cfg peer.Config
	c := &cobra.Command{
		Use: "app-peer WORKLOAD", Short: "Run the HTTP server of a peer of bench app", Hidden: true, Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			w, err := apps.Named(args[0])
			if err != nil {
				return err
			}
			if cfg.Addr == "" || cfg.DSN == "" {
				return errors.New("give --app and --postgres")
			}
			return peer.Serve(c.Context(), w.Peer, cfg)
		},
	}
	p := c.Flags()
	p.StringVar(&cfg.Addr, "app", "", "address for the routes")
	p.StringVar(&cfg.DSN, "postgres", "", "connection string, as keywords and values")
	p.IntVar(&cfg.Pool, "pool", 1, "connections to PostgreSQL")
	p.BoolVar(&cfg.Functions, "functions", false, "call stored functions instead of sending ordinary statements")
	return c
}
