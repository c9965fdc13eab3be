package bench

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strconv"
	"strings"

	"github.com/spacegrid/spacegrid/grid"
)

// The parts of a comparison.
const (
	PartRESP       = "resp"       // Redis clients' reads and writes, beside Redis
	PartReplicated = "replicated" // replicated writes, beside a primary with backups
)

// CompareConfig says how Spacegrid is compared. A zero field means its default.
type CompareConfig struct {
	// Parts are what is compared: some of [Parts], or "all". Default PartRESP and PartReplicated.
	Parts []string
	// Start says how members come to be. Default: in this process.
	Start Start
	// Redis is the redis-server program. Default: the one on the search path.
	Redis string
	// Peers is the program built from bench/peers, which measures NATS, etcd and Olric. Without
	// it they are left out, and so is Valkey.
	Peers string
	// Pipelines are the depths at which RESP is measured, over Clients
	// connections. Defaults 1, 16 and 64; 50.
	Pipelines []int
	Clients   int
	// Members and Callers are those of ReplicatedConfig.
	Members int
	Callers []int
	// Workload and Load hold for every cell; the share of reads, clients and
	// pipeline are the cell's own. Without Keys, each part has the number that suits it.
	Workload Workload
	Load     Load
	// Runs is how often each cell is measured; the report has the median.
	// Default 3.
	Runs     int
	Progress func(string)
}

func (c CompareConfig) withDefaults() CompareConfig {
	orDefault(&c.Clients, 50)
	orDefault(&c.Runs, 3)
	if len(c.Parts) == 0 {
		c.Parts = []string{PartRESP, PartReplicated}
	}
	if slices.Contains(c.Parts, "all") {
		c.Parts = Parts()
	}
	if len(c.Callers) == 0 {
		c.Callers = []int{64, 1024}
	}
	orDefault(&c.Members, 3)
	if len(c.Pipelines) == 0 {
		c.Pipelines = []int{1, 16, 64}
	}
	return c
}

// Compare measures Spacegrid and its peers in turns, on this machine, and
// reports the ratios beside those to reach. A peer that is not installed is a
// note in the report. On an error the report has what was measured before.
func Compare(ctx context.Context, cfg CompareConfig) (Report, error) {
	cfg = cfg.withDefaults()
	report := newReport("compare", cfg.Load.withDefaults().Seed)
	for _, name := range cfg.Parts {
		if !slices.Contains(Parts(), name) {
			return report, fmt.Errorf("bench: no comparison is called %q (give all, or some of %s)", name, strings.Join(Parts(), ", "))
		}
	}
	report.notef("clients, servers and peers share this machine")
	for _, part := range parts {
		if slices.Contains(cfg.Parts, part.name) {
			if err := part.measure(cfg, ctx, &report); err != nil {
				return report, err
			}
		}
	}
	return report, nil
}

// plan returns how the cells are measured at some members.
func (c CompareConfig) plan(m *members) plan {
	return plan{runs: c.Runs, progress: c.Progress, pids: m.pids()}
}

// withMembers calls fn with n members in memory and a handle from outside.
func (c CompareConfig) withMembers(ctx context.Context, n int, fn func(*members, *grid.Grid) error) error {
	m, err := startMembers(ctx, c.Start, n)
	if err != nil {
		return err
	}
	g, err := m.dial(ctx)
	if err == nil {
		err = errors.Join(fn(m, g), g.Close())
	}
	return errors.Join(err, m.close())
}

// withRedis calls fn with a Redis that has further settings. If there is none it makes a note.
func (c CompareConfig) withRedis(ctx context.Context, report *Report, settings []string, fn func(target) error) error {
	redis, err := startRedis(ctx, c.Redis, "", settings...)
	if errors.Is(err, ErrNoRedis) {
		report.notef("not compared with Redis: %v", err)
		return nil
	}
	if err != nil {
		return err
	}
	return errors.Join(fn(redis.target()), redis.Close())
}

// resp compares one member with Redis.
func (c CompareConfig) resp(ctx context.Context, report *Report) (err error) {
	p := plan{runs: c.Runs, progress: c.Progress}
	p.sayf("start a member and redis-server")
	m, err := startMembers(ctx, c.Start, 1)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, m.close()) }()
	p.pids = m.pids()
	targets := []target{{name: "spacegrid", dial: DialRESP(m.plans[0].RESP), server: m.pids()}}
	redis, err := StartRedis(ctx, c.Redis)
	switch {
	case errors.Is(err, ErrNoRedis):
		report.notef("not compared with Redis: %v", err)
	case err != nil:
		return err
	default:
		defer func() { err = errors.Join(err, redis.Close()) }()
		p.pids = append(p.pids, redis.process.pid())
		targets = append(targets, redis.target())
	}
	if c.Peers != "" {
		valkey, missing := startRedis(ctx, "valkey-server", "", "--io-threads", strconv.Itoa(max(1, runtime.NumCPU()/2)))
		if missing != nil {
			report.notef("not compared with Valkey: %v", missing)
		} else {
			defer func() { err = errors.Join(err, valkey.Close()) }()
			p.pids, targets = append(p.pids, valkey.process.pid()), append(targets, valkey.target())
		}
	}
	report.notef("resp: %s", m.where())
	for _, depth := range c.Pipelines {
		for _, kind := range []struct {
			name  string
			reads float64
		}{{"set", 0}, {"get", 1}} {
			w, l := c.Workload, c.Load
			w.Reads, l.Clients, l.Pipeline = kind.reads, c.Clients, depth
			cells, err := p.cell(ctx, fmt.Sprintf("resp-pipeline-%d-%s", depth, kind.name), w, l, targets...)
			if err != nil {
				return err
			}
			report.compare(cells, respAtLeast(depth, runtime.NumCPU()))
		}
	}
	return nil
}

// manyCores leaves the server four cores beside those of the clients.
const manyCores = 6

// respAtLeast is the ratio to reach beside Redis at a pipeline's depth. At 1 the
// kernel's TCP does most of the work for both; the deeper, the more a server
// gains from using every core, if the clients leave it some.
func respAtLeast(depth, cores int) float64 {
	switch {
	case depth < 16, cores < manyCores && depth >= 64:
		return 1.0
	case cores < manyCores:
		return 1.2
	case depth < 64:
		return 1.6
	}
	return 2.2
}
