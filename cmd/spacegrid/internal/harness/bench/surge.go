package bench

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/bench"
	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/surge"
	"github.com/spacegrid/spacegrid/internal/server/serve"
	"github.com/spacegrid/spacegrid/processingunit"
)

// surgeReport is the JSON form of a run. It has no cells, and so its own schema.
type surgeReport struct {
	Schema  string        `json:"schema"`
	Started time.Time     `json:"started"`
	Machine bench.Machine `json:"machine"`
	*surge.Report
	Problems []string `json:"problems,omitempty"`
}

func surgeCommand(a *cli.App) *cobra.Command {
	cfg := surge.Config{Progress: a.Notef}
	var plot string
	var verbose bool
	c := &cobra.Command{
		Use:   "surge",
		Short: "Measure the goodput of three durable members under overload",
		Long: `Measure the capacity of three durable members with 192 closed-loop callers. Then offer
multiples of that rate in an open loop, without retries, and report the goodput: the rate of
successes within the deadline.

With --control, repeat each surge behind a plain limit on concurrency. With --against, first
measure another build, to whose capacity the factors then refer. With --via route, the load
enters at the ports of workers, which have no quota.

With --greedy, measure instead the latency of a polite client beside 24 Redis connections
that loop on an expensive command.

The command fails if an acknowledged sale has no order or a refused one has, if there is an
election, if a probe of /readyz fails, or if requests still fail 2s after a surge. A missed
goal for goodput or latency is only reported.`,
		Example: `  spacegrid bench surge --plot surge.svg
  spacegrid bench surge --via redis --factors 3 --reconnect --verbose
  spacegrid bench surge --via redis --factors 3 --reconnect --pin --quota 0 --control 48
  spacegrid bench surge --via route --factors 10 --reconnect --pin --quota 0.1
  spacegrid bench surge --greedy keys,count,large,script`,
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if len(cfg.Greedy) > 0 && !c.Flags().Changed("quota") {
				cfg.Quota = 0
			}
			if err := cfg.Validate(); err != nil {
				return cli.Usagef("%v", err)
			}
			return runSurge(c, a, cfg, plot, verbose)
		},
	}
	p := c.Flags()
	p.StringSliceVar(&cfg.Via, "via", nil, "ways to sell: redis (a script), http (a handler), handler (the same from Go), entries (a POST of ten), route (the handler, at workers) (default redis,http,handler)")
	p.BoolVar(&cfg.Hot, "hot", false, "let every sale decrement one stock key, instead of taking its own seat")
	p.Float64SliceVar(&cfg.Factors, "factors", nil, "offered loads, as multiples of capacity (default 1,3,10)")
	p.DurationVar(&cfg.Duration, "duration", 5*time.Second, "how long capacity and each surge are measured")
	p.DurationVar(&cfg.Warmup, "warmup", time.Second, "how long closed-loop callers run before they are measured")
	p.DurationVar(&cfg.Deadline, "deadline", 500*time.Millisecond, "how long a caller waits before it closes its connection")
	p.IntVar(&cfg.Connections, "connections", 6000, "size of the connection pool, and most calls in flight from Go")
	p.BoolVar(&cfg.Reconnect, "reconnect", false, "replace closed connections on demand, up to 2,000 a second, instead of letting the pool shrink")
	p.Float64Var(&cfg.Quota, "quota", 0.4, "cores for each member (Linux); 0 is no quota, and the default with --greedy")
	p.BoolVar(&cfg.Pin, "pin", false, "run the members and the generator on separate halves of the processors (Linux)")
	p.IntVar(&cfg.Control, "control", 0, "repeat each surge behind a plain limit of so many requests in flight; 0 is no control")
	p.StringVar(&cfg.Against, "against", "", "another build for the members, measured first; the factors refer to its capacity")
	p.IntVar(&cfg.Workers, "workers", 2, "workers that serve the route")
	p.StringSliceVar(&cfg.Greedy, "greedy", nil, "greedy clients to measure a polite one beside: keys, count, large, script")
	p.StringVar(&plot, "plot", "", "file to draw goodput against offered load into, as SVG")
	p.BoolVar(&verbose, "verbose", false, "also print the goodput of each 500ms")
	p.StringVar(&cfg.Folder, "out", "", "folder that keeps the members' logs and data (default: a temporary one)")
	p.StringArrayVar(&cfg.MemberFlags, "member-flag", nil, "flag for every member, such as --member-flag=--log-level=debug; may be repeated")
	for _, name := range []string{"via", "hot", "factors", "reconnect", "plot", "control", "against", "workers"} {
		c.MarkFlagsMutuallyExclusive("greedy", name)
	}
	return c
}

// runSurge prints what was measured before it returns any failure.
func runSurge(c *cobra.Command, a *cli.App, cfg surge.Config, plot string, verbose bool) (err error) {
	if cfg.Folder == "" {
		if cfg.Folder, err = os.MkdirTemp("", "spacegrid-bench-surge-"); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, os.RemoveAll(cfg.Folder)) }()
	} else if err := os.MkdirAll(cfg.Folder, 0o755); err != nil {
		return err
	}
	r := surgeReport{Schema: "spacegrid.surge/1", Started: time.Now().UTC().Truncate(time.Second), Machine: bench.ThisMachine()}
	if r.Report, err = surge.Run(c.Context(), cfg); len(r.Sales)+len(r.Greedy) == 0 {
		return err
	}
	if r.Problems = r.Report.Problems(); len(r.Problems) > 0 {
		err = errors.Join(err, errors.New("surge: there were elections, failed probes or a late recovery (see the report)"))
	}
	if plot != "" {
		err = errors.Join(err, os.WriteFile(plot, []byte(r.Plot()), 0o644))
	}
	if a.Flags.Output == cli.OutputJSON {
		return errors.Join(a.JSON(r), err)
	}
	_, writeErr := fmt.Fprintf(a.Out, "machine  %s\n%s", r.Machine, r.Text(verbose))
	return errors.Join(writeErr, err)
}

// surgeWorkerCommand is the program that member.Main makes of the unit of bench surge, with that program's flags.
func surgeWorkerCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use: surge.WorkerCommand, Short: "Run one worker of bench surge", Hidden: true, DisableFlagParsing: true,
		RunE: func(c *cobra.Command, args []string) error {
			program := (&serve.Program{Process: serve.Process{Out: a.Err}, Units: []*processingunit.Unit{surge.Unit()}}).Command()
			program.SetArgs(append([]string{}, args...)) // nil would mean those of the process
			return program.ExecuteContext(c.Context())
		},
	}
}

// throttleCommand gives the members of bench surge their quota, until it is stopped or its standard input is closed.
func throttleCommand(a *cli.App) *cobra.Command {
	c := &cobra.Command{Use: "throttle", Short: "Give the members of a benchmark a CPU quota", Hidden: true, Args: cobra.NoArgs}
	pids := c.Flags().IntSlice("pid", nil, "the members' processes")
	quota := c.Flags().Float64("quota", 1, "cores for each")
	c.RunE = func(c *cobra.Command, _ []string) error {
		ctx, stop := context.WithCancel(c.Context())
		defer stop()
		go func() {
			_, _ = io.Copy(io.Discard, c.InOrStdin()) // an error is an end too
			stop()
		}()
		if _, err := fmt.Fprintln(a.Out, surge.ThrottleReady); err != nil {
			return err
		}
		return surge.Throttle(ctx, *pids, *quota)
	}
	return c
}
