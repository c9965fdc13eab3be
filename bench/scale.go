package bench

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/internal/proof/delay"
	saleunit "github.com/spacegrid/spacegrid/internal/proof/sale"
)

const (
	scaleItems   = 65_536
	scaleCallers = 256

	// The limits of a ScaleConfig keep a run to what one machine can hold.
	scaleMembersMax = 15
	scaleWorkersMax = 32
	scaleItemsMax   = 10_000_000
	scaleWorkMax    = 100 * time.Millisecond
	// scaleQuotaMin is the least quota, in cores. Below it, a member's pauses cause elections.
	scaleQuotaMin = 0.05

	peerPostgres  = "postgres"
	peerTarantool = "tarantool"
	thisBuild     = "spacegrid"
)

// ScaleConfig says what [Scale] measures. A zero optional field means its default.
type ScaleConfig struct {
	// Program is the spacegrid command, which runs the members and workers. Required.
	Program string
	// Against is a second program for them. Its runs alternate with those of Program.
	Against string
	// Members and Workers are numbers of processes. Every combination is a configuration. Default 3 and 0.
	Members, Workers []int
	// Groups is the number of raft groups; 0: see grid.Config.
	Groups int
	// Items is the number of stock entries; default 65,536. With 1, all callers want the same item.
	Items int
	// DrawIDs makes the method draw the id of each order, instead of taking the caller's.
	DrawIDs bool
	// Work is the processor time for which the method computes; default none.
	Work time.Duration
	// Sink writes the sales to tables of a PostgreSQL server, in order. That server's processor time is not counted.
	Sink bool
	// Delay is a round trip that is added between members; default none.
	Delay time.Duration
	// Procs is GOMAXPROCS of every process, including this one while Scale runs; default 1.
	Procs int
	// Quota is the cores that each member and worker may use; default no limit.
	Quota float64
	// Peers are other systems that make the same sale: postgres and tarantool. They exclude Work and Quota.
	Peers []string
	// ProfileDir, if set, gets CPU and allocation profiles of every member and worker.
	ProfileDir string
	// Load is a closed load, by default of 256 callers. Its Rate and Pipeline are ignored.
	Load Load
	// Runs is how often each configuration is measured; default 1.
	Runs int
	// Progress, if set, is told what begins, a line at a time.
	Progress func(string)
}

func (c ScaleConfig) withDefaults() ScaleConfig {
	if len(c.Members) == 0 {
		c.Members = []int{3}
	}
	if len(c.Workers) == 0 {
		c.Workers = []int{0}
	}
	orDefault(&c.Items, scaleItems)
	orDefault(&c.Procs, 1)
	orDefault(&c.Runs, 1)
	orDefault(&c.Load.Clients, scaleCallers)
	c.Load.Rate, c.Load.Pipeline = 0, 1
	return c
}

// validate reports the first setting that cannot be, of a ScaleConfig with its defaults.
func (c ScaleConfig) validate() error {
	switch {
	case c.Program == "":
		return errNoProcesses
	case slices.Min(c.Members) < 1 || slices.Max(c.Members) > scaleMembersMax:
		return fmt.Errorf("bench: %v members (give 1 to %d)", c.Members, scaleMembersMax)
	case slices.Min(c.Workers) < 0 || slices.Max(c.Workers) > scaleWorkersMax:
		return fmt.Errorf("bench: %v workers (give 0 to %d)", c.Workers, scaleWorkersMax)
	case c.Groups < 0:
		return fmt.Errorf("bench: %d raft groups (give 1 or more, or 0 for the default)", c.Groups)
	case c.Items < 1 || c.Items > scaleItemsMax:
		return fmt.Errorf("bench: %d items (give 1 to %d)", c.Items, scaleItemsMax)
	case c.Work < 0 || c.Work > scaleWorkMax:
		return fmt.Errorf("bench: work of %v (give 0 to %v)", c.Work, scaleWorkMax)
	case c.Procs < 1:
		return fmt.Errorf("bench: GOMAXPROCS of %d (give 1 or more)", c.Procs)
	case c.Quota != 0 && !(c.Quota >= scaleQuotaMin && c.Quota <= float64(c.Procs)):
		return fmt.Errorf("bench: a quota of %v cores (give %v to GOMAXPROCS, which is %d, or 0 for none)", c.Quota, scaleQuotaMin, c.Procs)
	case c.Runs < 1 || c.Runs > runsMax:
		return fmt.Errorf("bench: %d runs (give 1 to %d)", c.Runs, runsMax)
	case len(c.Peers) > 0 && (c.Sink || c.Delay > 0):
		return errors.New("bench: the peers sell without a sink and without a delay (give neither, or no peers)")
	case len(c.Peers) > 0 && (c.Work > 0 || c.Quota > 0):
		return errors.New("bench: the peers sell without work and without a quota (give 0 for both, or no peers)")
	}
	if err := chooseFrom(&c.Peers, "peer", peerPostgres, peerTarantool); err != nil {
		return err
	}
	if c.Against != "" {
		if _, err := exec.LookPath(c.Against); err != nil {
			return fmt.Errorf("bench: the program to compare with: %w", err)
		}
	}
	return errors.Join(delay.Check(c.Delay), c.Load.withDefaults().validate())
}

// Scale measures a sale by a method on members and workers in processes of their own, and reports the processor
// time that each process spends on a sale. The capacity of a configuration is one second divided by the time of
// its busiest member or worker, which models a core for each. Every run has a new grid.
//
// Failed sales are counted in the report. Scale returns an error if the stock and the orders disagree after a run,
// together with the runs before that one. It needs Linux, and sets GOMAXPROCS of this process until it returns.
func Scale(ctx context.Context, cfg ScaleConfig) (Report, error) {
	cfg = cfg.withDefaults()
	report := newReport("scale", cfg.Load.withDefaults().Seed)
	if err := cfg.validate(); err != nil {
		return report, err
	}
	if _, err := processorTime(os.Getpid()); err != nil {
		return report, err
	}
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(cfg.Procs))
	hashes := hashesIn(cfg.Work)
	cfg.describe(&report, hashes)
	configurations := cfg.configurations(hashes)
	peers := cfg.peers(ctx, &report)
	err := cfg.measure(ctx, append(slices.Clone(configurations), peers))
	report.addScale(cfg.Items, configurations, peers)
	return report, err
}

// hashesIn returns the argument with which the unit computes for some processor time. It goes by the fastest of many
// samples, which varies least between invocations. Other load on the core's caches and units makes the work slower.
func hashesIn(work time.Duration) int {
	const samples, hashes = 200, 1000
	fastest := time.Hour
	for range samples {
		began := time.Now()
		saleunit.Compute(hashes)
		fastest = min(fastest, time.Since(began))
	}
	return int(hashes * work / max(fastest, 1))
}

// describe notes the setup in the report.
func (c ScaleConfig) describe(report *Report, hashes int) {
	report.notef("scale: a sale is a method that reads a stock entry, computes for %v (%d hashes), and writes the entry and an order", c.Work, hashes)
	report.notef("scale: the members are on disk, the callers share one Go client, and every Go process has GOMAXPROCS=%d", c.Procs)
	report.notef("scale: after every run, the stock of each item was verified against the orders, and the orders against the acknowledged sales")
	if c.Groups > 0 {
		report.notef("scale: the number of raft groups is set to %d", c.Groups)
	}
	if c.DrawIDs {
		report.notef("scale: the method draws the id of each order")
	}
	if c.Sink {
		report.notef("scale: an ordered sink writes the sales to PostgreSQL, whose tables were verified too")
	}
	if c.Delay > 0 {
		report.notef("scale: a round trip of %v is added between members", c.Delay)
	}
	if c.Quota > 0 {
		report.notef("scale: each member and worker may use %v cores, and the caller has no quota", c.Quota)
	}
	if c.Against != "" {
		report.notef("scale: %s has members and workers of %s, and the caller of this build", c.againstName(), c.Against)
	}
	if c.ProfileDir != "" {
		report.notef("scale: the processor times include profiling; the profiles are in %s", c.ProfileDir)
	}
}

// againstName is what the report calls the second program.
func (c ScaleConfig) againstName() string {
	name := filepath.Base(c.Against)
	if name == thisBuild {
		return "other-" + name
	}
	return name
}

// scaleCell is one configuration of one system, with its runs so far.
type scaleCell struct {
	name, target     string
	members, workers int
	load             Load
	// measure starts the system, sells under a load, verifies the outcome and stops the system. It returns no run
	// if the system is not installed.
	measure func(ctx context.Context, l Load, turn int) (*scaleRun, error)
	runs    []scaleRun
}

// configurations returns the cells of each configuration: that of this build, and then that of the other, if any.
func (c ScaleConfig) configurations(hashes int) (all [][]*scaleCell) {
	for _, members := range c.Members {
		for _, workers := range c.Workers {
			ours := saleSetup{cfg: &c, target: thisBuild, program: c.Program, members: members, workers: workers, hashes: hashes}
			cells := []*scaleCell{ours.cell()}
			if c.Against != "" {
				other := ours
				other.target, other.program = c.againstName(), c.Against
				cells = append(cells, other.cell())
			}
			all = append(all, cells)
		}
	}
	return all
}

// measure makes the runs in turns, so that other load on the machine affects all cells alike. The cells of a group
// run back to back, and every other turn reverses their order.
func (c ScaleConfig) measure(ctx context.Context, groups [][]*scaleCell) error {
	p := plan{progress: c.Progress}
	for turn := range c.Runs {
		for _, group := range groups {
			group = slices.Clone(group)
			if turn%2 == 1 {
				slices.Reverse(group)
			}
			for _, cell := range group {
				p.sayf("%s at %s, run %d of %d", cell.name, cell.target, turn+1, c.Runs)
				l := cell.load
				l.Seed = l.withDefaults().Seed + uint64(turn)
				run, err := cell.measure(ctx, l, turn)
				if err != nil {
					return fmt.Errorf("%s at %s: %w", cell.name, cell.target, err)
				}
				if run != nil {
					p.sayf("  %s sales/s, capacity %s/s, members %s µs", grouped(run.result.PerSecond), grouped(run.capacity()), microText(run.cpu(roleMember)))
					cell.runs = append(cell.runs, *run)
				}
			}
		}
	}
	return nil
}
