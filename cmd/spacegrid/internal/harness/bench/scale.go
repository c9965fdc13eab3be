package bench

import (
	"bytes"
	"errors"
	"io"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/bench"
	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/internal/proof/delay"
	"github.com/spacegrid/spacegrid/internal/proof/sale"
	"github.com/spacegrid/spacegrid/internal/server/serve"
	"github.com/spacegrid/spacegrid/processingunit"
)

func scaleCommand(a *cli.App) *cobra.Command {
	var cfg bench.ScaleConfig
	var hot bool
	var plot string
	c := &cobra.Command{
		Use:   "scale",
		Short: "Measure what more members and workers add to the capacity for a sale",
		Long: `Call a method that reads a stock entry, computes, and writes the entry and an order, on
members and workers in processes of their own. The report has the processor time that each
process spends on a sale. Capacity is one second divided by the time of the busiest member
or worker, which models a core for each process. It needs Linux.`,
		Example: `  spacegrid bench scale --workers 0,3,6 --plot scale.svg
  spacegrid bench scale --members 3,4,6,9 --workers 0 --quota 0.15
  spacegrid bench scale --workers 0 --work 0 --against ./spacegrid-before --runs 5
  spacegrid bench scale --workers 0 --work 0 --hot --peers postgres,tarantool`,
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) (err error) {
			if cfg.Program, err = os.Executable(); err != nil {
				return err
			}
			if hot {
				cfg.Items = 1
			}
			cfg.Progress = progress(a)
			report, err := bench.Scale(c.Context(), cfg)
			if err == nil {
				err = writePlot(plot, func(w io.Writer) error { return bench.PlotCapacities(w, report.Scale) })
			}
			return errors.Join(showReport(a, &report), err)
		},
	}
	p := c.Flags()
	p.IntSliceVar(&cfg.Members, "members", []int{3}, "numbers of durable members")
	p.IntSliceVar(&cfg.Workers, "workers", []int{0, 3, 6}, "numbers of workers; each is measured with each number of members")
	p.IntVar(&cfg.Groups, "groups", 0, "raft groups (default: as for spacegrid serve)")
	p.IntVar(&cfg.Load.Clients, "callers", 256, "callers at once")
	p.DurationVar(&cfg.Work, "work", 200*time.Microsecond, "processor time for which the method computes; may be 0")
	p.IntVar(&cfg.Items, "items", 65_536, "stock entries, from which each sale draws one")
	p.BoolVar(&hot, "hot", false, "all callers buy the same item")
	p.BoolVar(&cfg.DrawIDs, "draw-ids", false, "the method draws the id of each order, instead of taking the caller's")
	p.BoolVar(&cfg.Sink, "sink", false, "write the sales to tables of a PostgreSQL server, in order")
	p.DurationVar(&cfg.Delay, "delay", 0, "round trip to add between members")
	p.IntVar(&cfg.Procs, "gomaxprocs", 1, "GOMAXPROCS of the members, the workers and the caller")
	p.Float64Var(&cfg.Quota, "quota", 0, "cores for each member and worker, such as 0.15; 0 is no quota")
	p.StringVar(&cfg.Against, "against", "", "another build for the members and workers, measured in alternating pairs with this one")
	p.StringSliceVar(&cfg.Peers, "peers", nil, "systems that make the same sale on three servers, with --work 0: postgres, tarantool")
	p.StringVar(&cfg.ProfileDir, "profile", "", "directory that gets CPU and allocation profiles of each member and worker")
	p.StringVar(&plot, "plot", "", "file to draw capacity against processes into, as SVG")
	p.DurationVar(&cfg.Load.Duration, "duration", 5*time.Second, "how long each run is measured")
	p.DurationVar(&cfg.Load.Warmup, "warmup", time.Second, "how long nothing is counted before that")
	p.Uint64Var(&cfg.Load.Seed, "seed", 1, "seed of the items that are drawn")
	p.IntVar(&cfg.Runs, "runs", 1, "how often each configuration is measured; the report has the median")
	c.MarkFlagsMutuallyExclusive("items", "hot")
	return c
}

// writePlot draws into the file at path, unless that is empty.
func writePlot(path string, draw func(io.Writer) error) error {
	if path == "" {
		return nil
	}
	var svg bytes.Buffer
	if err := draw(&svg); err != nil {
		return err
	}
	return os.WriteFile(path, svg.Bytes(), 0o644)
}

// saleCommand is the program that member.Main makes of the unit of bench scale, with that program's flags. Before
// them may stand --delay=DURATION.
func saleCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use: sale.Name, Short: "Run one member or worker of bench scale", Hidden: true, DisableFlagParsing: true,
		RunE: func(c *cobra.Command, args []string) error {
			p := &serve.Program{Process: serve.Process{Out: a.Err}, Units: []*processingunit.Unit{sale.Unit()}}
			if len(args) > 0 && strings.HasPrefix(args[0], "--delay=") {
				roundTrip, err := time.ParseDuration(strings.TrimPrefix(args[0], "--delay="))
				if err != nil {
					return err
				}
				p.Config.Tune, args = delay.Tune(roundTrip), args[1:]
			}
			program := p.Command()
			program.SetArgs(append([]string{}, args...)) // nil would mean those of the process
			return program.ExecuteContext(c.Context())
		},
	}
}
