package bench

import (
	"context"
	"errors"
	"fmt"
	"os"
	"runtime"
	"slices"
	"strconv"

	"github.com/spacegrid/spacegrid/internal/proof/apps"
	"github.com/spacegrid/spacegrid/internal/proof/apps/workload"
	"github.com/spacegrid/spacegrid/internal/status/scale"
	"github.com/spacegrid/spacegrid/writer/postgres/pgtest"
)

const (
	appConnections = 256
	appPool        = 32

	// The limits of an AppConfig keep a run to what one machine can hold.
	appScaleMax      = 100
	appExistingMax   = 10_000_000
	appPoolMax       = 1024
	appWarehousesMax = 400
)

// The values of AppConfig.Entry.
const (
	entryAll     = "all"
	entryMembers = "members"
	entryWorkers = "workers"
)

// appSide is one way to run an application.
type appSide struct {
	name      string
	servers   int  // of PostgreSQL
	functions bool // a peer calls stored functions
}

func (s appSide) isGrid() bool { return s.name == thisBuild }

var appSides = []appSide{
	{name: thisBuild, servers: 1},
	{name: "function-1", servers: 1, functions: true},
	{name: "function-3", servers: quorumServers, functions: true},
	{name: "statements-1", servers: 1},
	{name: "statements-3", servers: quorumServers},
}

// AppConfig says what [App] measures. A zero optional field means its default.
type AppConfig struct {
	// Program is the spacegrid command, which runs the members, the workers and the peers. Required.
	Program string
	// Workloads are names of workloads, as docs/bench.md lists them; default all.
	Workloads []string
	// Sides are spacegrid and its peers: function-1, function-3, statements-1 and statements-3, which are named after
	// their style and their number of PostgreSQL servers. Default all.
	Sides []string
	// Members are numbers of members, each of which is measured; default 3.
	Members []int
	// Workers are numbers of workers, each of which is measured with each number of members; default 0.
	Workers []int
	// Partitions is that of the grid; 0: see grid.Config.
	Partitions int
	// Groups is a number of raft groups or a policy, as for spacegrid serve, whose default it has.
	Groups string
	// Entry names the processes over which the connections are spread evenly: all, members or workers. Default all.
	Entry string
	// Procs is GOMAXPROCS of each member and worker, and of the peer's HTTP server; default 1.
	Procs int
	// Pool is the number of a peer's connections to PostgreSQL; default 32.
	Pool int
	// Scale multiplies the numbers of seats, items and warehouses; default 1.
	Scale float64
	// Warehouses, unless it is 0, is the number of TPC-C's warehouses at any Scale.
	Warehouses int
	// Existing is the number of orders that the sale and the shop have before a run; default none.
	Existing int
	// ProfileDir, if set, gets CPU and allocation profiles of every member and worker.
	ProfileDir string
	// Load has one client for each connection, by default 256. Its Pipeline and Grace are ignored.
	Load Load
	// Runs is how often each workload is measured on each side; default 1.
	Runs int
	// Progress, if set, is told what begins, a line at a time.
	Progress func(string)
}

func (c AppConfig) withDefaults() (AppConfig, error) {
	if len(c.Members) == 0 {
		c.Members = []int{3}
	}
	if len(c.Workers) == 0 {
		c.Workers = []int{0}
	}
	orDefault(&c.Entry, entryAll)
	orDefault(&c.Procs, 1)
	orDefault(&c.Pool, appPool)
	orDefault(&c.Scale, 1)
	orDefault(&c.Runs, 1)
	orDefault(&c.Load.Clients, appConnections)
	c.Load.Pipeline, c.Load.Grace = 1, appGrace
	c.Load = c.Load.withDefaults()
	var sides []string
	for _, s := range appSides {
		sides = append(sides, s.name)
	}
	err := errors.Join(chooseFrom(&c.Workloads, "workload", apps.Names()...), chooseFrom(&c.Sides, "side", sides...), c.Load.validate())
	return c, errors.Join(err, c.validate())
}

func (c AppConfig) validate() error {
	switch {
	case c.Program == "":
		return errNoProcesses
	case slices.Min(c.Members) < 1 || slices.Max(c.Members) > scaleMembersMax:
		return fmt.Errorf("bench: %v members (give 1 to %d)", c.Members, scaleMembersMax)
	case slices.Min(c.Workers) < 0 || slices.Max(c.Workers) > scaleWorkersMax:
		return fmt.Errorf("bench: %v workers (give 0 to %d)", c.Workers, scaleWorkersMax)
	case c.Partitions < 0:
		return fmt.Errorf("bench: %d partitions (give 1 or more, or 0 for the default)", c.Partitions)
	case !validGroups(c.Groups):
		return fmt.Errorf("bench: %q raft groups (give a number, memory, fewest, prefer-one or auto)", c.Groups)
	case !slices.Contains([]string{entryAll, entryMembers, entryWorkers}, c.Entry):
		return fmt.Errorf("bench: unknown entry %q (give all, members or workers)", c.Entry)
	case c.Entry == entryWorkers && slices.Min(c.Workers) == 0:
		return errors.New("bench: requests are to enter at workers, but there are none")
	case c.Procs < 1:
		return fmt.Errorf("bench: GOMAXPROCS of %d (give 1 or more)", c.Procs)
	case c.Pool < 1 || c.Pool > appPoolMax:
		return fmt.Errorf("bench: a pool of %d connections (give 1 to %d)", c.Pool, appPoolMax)
	case !(c.Scale > 0 && c.Scale <= appScaleMax):
		return fmt.Errorf("bench: a scale of %v (give more than 0 and at most %d)", c.Scale, appScaleMax)
	case c.Warehouses < 0 || c.Warehouses > appWarehousesMax:
		return fmt.Errorf("bench: %d warehouses (give 1 to %d, or 0 for those of the scale)", c.Warehouses, appWarehousesMax)
	case c.Existing < 0 || c.Existing > appExistingMax:
		return fmt.Errorf("bench: %d existing orders (give 0 to %d)", c.Existing, appExistingMax)
	case c.Runs < 1 || c.Runs > runsMax:
		return fmt.Errorf("bench: %d runs (give 1 to %d)", c.Runs, runsMax)
	}
	return nil
}

func validGroups(groups string) bool {
	_, err := strconv.ParseUint(groups, 10, 8)
	return err == nil || slices.Contains([]string{"", scale.Memory, scale.Fewest, scale.PreferOne, scale.Auto}, groups)
}

// App measures whole applications over HTTP: on a grid in front of PostgreSQL, and on PostgreSQL alone. Every run has new
// servers, and counts only if its background work has ended and its tables agree with the responses. Otherwise App returns
// an error, together with the runs before that one.
//
// It needs Linux and PostgreSQL's server programs, and sets GOMAXPROCS of this process to 1 until it returns.
func App(ctx context.Context, cfg AppConfig) (Report, error) {
	cfg, err := cfg.withDefaults()
	report := newReport("app", cfg.Load.Seed)
	if err != nil {
		return report, err
	}
	if _, err := processorTime(os.Getpid()); err != nil {
		return report, err
	}
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	cells := cfg.cells()
	cfg.describe(&report, cells)
	err = cfg.measure(ctx, cells)
	if errors.Is(err, pgtest.ErrMissing) {
		err = fmt.Errorf("bench: the applications need PostgreSQL's server programs (on Debian: apt-get install postgresql): %w", err)
	}
	report.addApps(cells)
	return report, err
}

// appCell is one workload on one side and one size of grid, with its runs so far.
type appCell struct {
	cfg      *AppConfig
	workload *workload.Workload
	side     appSide
	appSize  // zero for a peer
	runs     []AppRun
}

// appSize is the processes of a grid.
type appSize struct{ members, workers int }

func (c *AppConfig) sizes() (sizes []appSize) {
	for _, members := range c.Members {
		for _, workers := range c.Workers {
			sizes = append(sizes, appSize{members, workers})
		}
	}
	return sizes
}

// place names the side, and the size of a grid if several are measured.
func (c *appCell) place() string {
	switch {
	case c.side.isGrid() && len(c.cfg.Workers) > 1:
		return fmt.Sprintf("%s-%d+%d", c.side.name, c.members, c.workers)
	case c.side.isGrid() && len(c.cfg.Members) > 1:
		return fmt.Sprintf("%s-%d", c.side.name, c.members)
	}
	return c.side.name
}

func (c *AppConfig) cells() (cells []*appCell) {
	for _, w := range apps.All() {
		for _, side := range appSides {
			if !slices.Contains(c.Workloads, w.Name) || !slices.Contains(c.Sides, side.name) {
				continue
			}
			sizes := []appSize{{}}
			if side.isGrid() {
				sizes = c.sizes()
			}
			for _, size := range sizes {
				cells = append(cells, &appCell{cfg: c, workload: w, side: side, appSize: size})
			}
		}
	}
	return cells
}

// entries returns those of the addresses of the members and then the workers at which requests enter.
func (c *appCell) entries(addrs []string) []string {
	switch c.cfg.Entry {
	case entryMembers:
		return addrs[:c.members]
	case entryWorkers:
		return addrs[c.members:]
	}
	return addrs
}

// describe notes the setup in the report.
func (c *AppConfig) describe(report *Report, cells []*appCell) {
	loop := "closed loop"
	if c.Load.Rate > 0 {
		loop = fmt.Sprintf("open loop, %s requests due a second, latency from when due", grouped(c.Load.Rate))
	}
	report.notef("app: %d connections, %s; warm-up %v, then %v of requests; scale %v, %s existing orders",
		c.Load.Clients, loop, c.Load.Warmup, c.Load.Duration, c.Scale, grouped(float64(c.Existing)))
	if c.Warehouses > 0 {
		report.notef("app: TPC-C has %d warehouses", c.Warehouses)
	}
	for i, cell := range cells {
		if i == 0 || cell.workload != cells[i-1].workload {
			report.notef("app: %s is %s", cell.workload.Name, cell.workload.Summary)
		}
	}
	if slices.Contains(c.Sides, thisBuild) {
		for _, size := range c.sizes() {
			cell := &appCell{cfg: c, side: appSides[0], appSize: size}
			report.notef("app: %s is %d members on disk and %d workers, each with GOMAXPROCS=%d, in front of one PostgreSQL server", cell.place(), size.members, size.workers, c.Procs)
			report.notef("app: requests enter evenly at %d of these processes (%s)", len(cell.entries(make([]string, size.members+size.workers))), c.Entry)
		}
	}
	if slices.ContainsFunc(c.Sides, func(side string) bool { return side != thisBuild }) {
		report.notef("app: a peer is net/http with GOMAXPROCS=%d and a pool of %d connections, on 1 PostgreSQL server or on 3 with quorum commit", c.Procs, c.Pool)
	}
	if c.Partitions > 0 {
		report.notef("app: the number of partitions is set to %d", c.Partitions)
	}
	if c.Groups != "" {
		report.notef("app: the raft groups are set to %s", c.Groups)
	}
	if c.ProfileDir != "" {
		report.notef("app: the processor times include profiling; the profiles are in %s", c.ProfileDir)
	}
	report.notef("app: fsync is on everywhere; after every run, the tables were compared with the responses")
}

// measure makes the runs in turns, so that other load on the machine affects all cells alike. Every other turn reverses
// their order.
func (c *AppConfig) measure(ctx context.Context, cells []*appCell) error {
	p, order := plan{progress: c.Progress}, slices.Clone(cells)
	for turn := range c.Runs {
		for _, cell := range order {
			p.sayf("%s at %s, run %d of %d", cell.workload.Name, cell.place(), turn+1, c.Runs)
			run, err := cell.measure(ctx, turn)
			if err != nil {
				return fmt.Errorf("%s at %s: %w", cell.workload.Name, cell.place(), err)
			}
			p.sayf("  %s requests/s, servers %s µs, database %s µs", grouped(run.PerSecond), microText(run.serversCPU()), microText(run.databaseCPU()))
			cell.runs = append(cell.runs, run)
		}
		slices.Reverse(order)
	}
	return nil
}
