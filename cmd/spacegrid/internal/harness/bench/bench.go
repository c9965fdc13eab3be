package bench

import (
	"errors"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/bench"
	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
)

// flags are those of every benchmark.
type flags struct {
	workload bench.Workload
	load     bench.Load
	runs     int
}

func (f *flags) register(c *cobra.Command) {
	p := c.Flags()
	p.IntVar(&f.workload.Keys, "keys", 0, "how many keys; some parts of compare use more unless it is set (default 100000)")
	p.IntVar(&f.workload.ValueSize, "value-bytes", 0, "bytes of a value (default 100)")
	p.Float64Var(&f.workload.Zipf, "zipf", 0, "skew of the keys; 0 draws them evenly")
	p.DurationVar(&f.load.Duration, "duration", 5*time.Second, "how long each cell is measured")
	p.DurationVar(&f.load.Warmup, "warmup", time.Second, "how long nothing is counted before that")
	p.Float64Var(&f.load.Rate, "rate", 0, "operations due a second, whatever the answers (open load); 0 asks again after each answer")
	p.Uint64Var(&f.load.Seed, "seed", 1, "makes the operations drawn the same again")
	p.IntVar(&f.runs, "runs", 1, "how often each cell is measured; the report has the median")
}

// registerCluster adds the flags for the cluster of a benchmark of transactions.
func registerCluster(c *cobra.Command, members, groups *int, delay *time.Duration) {
	p := c.Flags()
	p.IntVar(members, "members", 3, "durable members")
	p.IntVar(groups, "groups", 0, "raft groups (default: as for spacegrid serve)")
	p.DurationVar(delay, "delay", 0, "round trip to add between members, and between PostgreSQL's servers, such as 20ms")
}

// Command returns spacegrid bench.
func Command(a *cli.App) *cobra.Command {
	c := &cobra.Command{
		Use:   "bench",
		Short: "Measure a grid, beside its peers where there are any",
		Example: `  spacegrid bench compare                     # beside Redis, and beside replication without consensus
  spacegrid bench kv --resp 127.0.0.1:7379 --pipeline 16
  spacegrid bench replicated --callers 64,1024`,
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error { return c.Help() },
	}
	c.AddCommand(kvCommand(a), embeddedCommand(a), replicatedCommand(a), takesCommand(a), pumpCommand(a), coldStartCommand(a), failoverCommand(a), hotCommand(a), compareCommand(a), growthCommand(a), viewsCommand(a), servicesCommand(a))
	c.AddCommand(transactCommand(a), tpcbCommand(a), scaleCommand(a), surgeCommand(a), throttleCommand(a), memberCommand(a), saleCommand(a))
	c.AddCommand(surgeWorkerCommand(a), appCommand(a), appUnitCommand(a), appPeerCommand())
	return c
}

func kvCommand(a *cli.App) *cobra.Command {
	var f flags
	var cfg bench.KVConfig
	c := &cobra.Command{
		Use:   "kv",
		Short: "Measure any server that speaks RESP, by GET and SET",
		Args:  cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			cfg.Workload, cfg.Load, cfg.Runs, cfg.Progress = f.workload, f.load, f.runs, progress(a)
			report, err := bench.KV(c.Context(), cfg)
			return errors.Join(showReport(a, &report), err)
		},
	}
	f.register(c)
	c.Flags().StringVar(&cfg.Addr, "resp", cli.DefaultRESP, "address of the server")
	c.Flags().IntVar(&f.load.Clients, "clients", 0, "connections (default 50)")
	c.Flags().IntVar(&f.load.Pipeline, "pipeline", 0, "operations that a connection sends at once (default 1)")
	c.Flags().Float64Var(&f.workload.Reads, "reads", 0.5, "share of reads")
	return c
}

func embeddedCommand(a *cli.App) *cobra.Command {
	var f flags
	var cfg bench.EmbeddedConfig
	c := &cobra.Command{
		Use:   "embedded",
		Short: "Measure a member inside an application, by reads and writes",
		Args:  cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			cfg.Workload, cfg.Load, cfg.Runs, cfg.Progress = f.workload, f.load, f.runs, progress(a)
			report, err := bench.Embedded(c.Context(), cfg)
			return errors.Join(showReport(a, &report), err)
		},
	}
	f.register(c)
	c.Flags().IntVar(&cfg.Members, "members", 1, "members in this process; the callers use the first")
	c.Flags().IntSliceVar(&cfg.Callers, "callers", nil, "callers at once, each number a pair of cells (default 1,64)")
	return c
}

func replicatedCommand(a *cli.App) *cobra.Command {
	var f flags
	var cfg bench.ReplicatedConfig
	var groups int
	c := &cobra.Command{
		Use:   "replicated",
		Short: "Measure replicated writes to three member processes, beside a primary with two backups",
		Args:  cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			var err error
			if cfg.Start, err = startMembers(); err != nil {
				return err
			}
			cfg.Start.Groups = groups
			cfg.Workload, cfg.Load, cfg.Runs, cfg.Progress = f.workload, f.load, f.runs, progress(a)
			report, err := bench.Replicated(c.Context(), cfg)
			return errors.Join(showReport(a, &report), err)
		},
	}
	f.register(c)
	c.Flags().IntVar(&cfg.Members, "members", 0, "member processes (default 3)")
	c.Flags().IntVar(&groups, "groups", 0, "groups that agree on writes (default: as for spacegrid serve)")
	c.Flags().IntSliceVar(&cfg.Callers, "callers", nil, "callers at once, each number a cell (default 64,1024)")
	return c
}

func compareCommand(a *cli.App) *cobra.Command {
	var f flags
	var cfg bench.CompareConfig
	var groups int
	c := &cobra.Command{
		Use:   "compare",
		Short: "Measure beside the peers, and print the ratios",
		Args:  cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			var err error
			if cfg.Start, err = startMembers(); err != nil {
				return err
			}
			cfg.Workload, cfg.Load, cfg.Runs, cfg.Progress = f.workload, f.load, f.runs, progress(a)
			cfg.Start.Groups = groups
			report, err := bench.Compare(c.Context(), cfg)
			return errors.Join(showReport(a, &report), err)
		},
	}
	f.register(c)
	c.Flags().StringSliceVar(&cfg.Parts, "only", nil, "what is compared: all, or some of "+strings.Join(bench.Parts(), ", ")+" (default resp,replicated)")
	c.Flags().StringSliceVar(&cfg.Parts, "parts", nil, "the same as --only, such as resp, replicated (default both)")
	c.Flags().StringVar(&cfg.Peers, "peers", "", "the program of bench/peers, built; without it NATS, etcd, Olric and Valkey are left out")
	c.Flags().IntVar(&groups, "groups", 0, "groups that agree on writes (default: as for spacegrid serve)")
	return c
}

// progress tells people each line that a benchmark says while it runs.
func progress(a *cli.App) func(line string) {
	return func(line string) { a.Notef("%s", line) }
}

// showReport prints what was measured, also if not all of it was.
func showReport(a *cli.App, r *bench.Report) error {
	if len(r.Cells)+len(r.Limits)+len(r.Apps) == 0 {
		return nil
	}
	if a.Flags.Output == cli.OutputJSON {
		return r.WriteJSON(a.Out)
	}
	return r.WriteText(a.Out)
}

// startMembers starts members as processes of this binary.
func startMembers() (bench.Start, error) {
	program, err := os.Executable()
	if err != nil {
		return bench.Start{}, err
	}
	return bench.Start{Program: program}, nil
}
