package bench

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/internal/proof/delay"
	"github.com/spacegrid/spacegrid/writer/postgres/pgtest"
)

// The sizes of pgbench's tables and transaction.
const (
	tellersPerBranch  = 10
	accountsPerBranch = 100_000
	accountFiller     = 84 // bytes
	deltaMax          = 5000
)

const (
	// tpcbScaleMax keeps all copies of the accounts within one machine's memory.
	tpcbScaleMax = 100
	// tpcbAtLeast is the goal, as a multiple of three PostgreSQL servers.
	tpcbAtLeast = 5
	viaGrid     = "spacegrid"
)

// TPCBConfig configures [TPCB]. A zero field means its default.
type TPCBConfig struct {
	// Start says how the members run. Its Program must deploy the benchmark's unit and apply Delay; the
	// default Args are those of the spacegrid binary. Without a Program they run in this process.
	Start Start
	// Members is the number of durable members. Default 3.
	Members int
	// Delay is a round trip that is added between members, and between PostgreSQL's servers.
	Delay time.Duration
	// Scale is the number of branches, up to 100. Default 10.
	Scale int
	// Accounts is the number of accounts of each branch. The default and maximum is pgbench's 100,000.
	Accounts int
	// Callers is the number of concurrent callers. Default 256.
	Callers int
	// Connections limits pgbench's connections, of which it otherwise has one for each caller. Default 256.
	Connections int
	// Via are the systems to measure: "spacegrid", "postgres" (one server) and "quorum" (three). Default all.
	Via []string
	// Load gives the duration, the warm-up and the seed.
	Load Load
	// Runs is how often each system is measured; the report has the median. Default 1.
	Runs int
	// Progress, if set, receives a line when a step begins.
	Progress func(string)
}

// withDefaults fills in the defaults and validates the settings.
func (c TPCBConfig) withDefaults() (TPCBConfig, error) {
	orDefault(&c.Members, transactMembers)
	orDefault(&c.Scale, 10)
	orDefault(&c.Accounts, accountsPerBranch)
	orDefault(&c.Callers, 256)
	orDefault(&c.Connections, pgbenchConnections)
	orDefault(&c.Runs, 1)
	c.Load.Clients, c.Load.Pipeline, c.Load.Rate, c.Load.Preload = c.Callers, 1, 0, PreloadNever
	return c, errors.Join(
		chooseFrom(&c.Via, "system", viaGrid, viaPostgres, viaQuorum),
		checkCount(c.Members, "members", membersMax),
		checkCount(c.Scale, "branches", tpcbScaleMax),
		checkCount(c.Accounts, "accounts for each branch", accountsPerBranch),
		checkCount(c.Connections, "connections", clientsMax),
		checkCount(c.Runs, "runs", runsMax),
		c.Load.withDefaults().validate(),
		delay.Check(c.Delay),
	)
}

// checkCount returns an error unless n is between 1 and most.
func checkCount(n int, what string, most int) error {
	if n < 1 || n > most {
		return fmt.Errorf("bench: %d %s (give 1 to %d)", n, what, most)
	}
	return nil
}

// bank is a system that runs the transaction. Its balances carry over from one run to the next.
type bank interface {
	// measure runs the load, and returns an error if the balances are wrong afterwards.
	measure(ctx context.Context, l Load) (Result, *float64, error)
	close() error
}

// TPCB measures pgbench's TPC-B-like transaction as a handler on durable members, called through one Go
// client. If PostgreSQL is installed, pgbench runs the same transaction as a stored procedure, on one server
// and on three with quorum commit. Failed calls are counted in the report. TPCB returns an error if the
// balances, the history and the acknowledged calls disagree after a run.
func TPCB(ctx context.Context, cfg TPCBConfig) (report Report, err error) {
	if cfg, err = cfg.withDefaults(); err != nil {
		return report, err
	}
	report = newReport("tpcb", cfg.Load.withDefaults().Seed)
	p := plan{runs: cfg.Runs, progress: cfg.Progress}
	var banks []bank
	defer func() {
		for _, b := range banks {
			err = errors.Join(err, b.close())
		}
	}()
	var sides []side
	for _, via := range []string{viaGrid, viaPostgres, viaQuorum} {
		if !slices.Contains(cfg.Via, via) {
			continue
		}
		p.sayf("start %s and load %s accounts", via, grouped(float64(cfg.Scale*cfg.Accounts)))
		b, err := cfg.open(ctx, via, &report)
		if errors.Is(err, pgtest.ErrMissing) {
			report.notef("tpcb: PostgreSQL is left out: its server programs are not installed (on Debian: apt-get install postgresql)")
			continue
		}
		if err != nil {
			return report, err
		}
		banks = append(banks, b)
		sides = append(sides, side{
			name: fmt.Sprintf("tpcb-scale-%d-%d", cfg.Scale, cfg.Callers), target: via,
			measure: func(ctx context.Context, turn int) (Result, *float64, error) {
				l := cfg.Load
				l.Seed = report.Seed + uint64(turn)
				return b.measure(ctx, l)
			},
		})
	}
	cells, err := p.inTurns(ctx, Workload{Keys: cfg.Scale * cfg.Accounts, ValueSize: accountFiller}, cfg.Load, sides...)
	if err != nil || len(cells) == 0 {
		return report, err
	}
	report.Cells = cells
	report.notef("tpcb: after every run, the sums of the accounts, tellers, branches and history were equal, and the history matched the acknowledged calls")
	if cells[0].Target == viaGrid {
		for i := 1; i < len(cells); i++ {
			atLeast := 0.0
			if cells[i].Target == viaQuorum {
				atLeast = tpcbAtLeast
			}
			report.Ratios = append(report.Ratios, newRatio(cells[0], cells[i], atLeast))
		}
	}
	return report, nil
}

// open starts one system and loads its tables.
func (c TPCBConfig) open(ctx context.Context, via string, report *Report) (bank, error) {
	if c.Delay > 0 {
		report.notef("tpcb: a round trip of %v is added between members, and between PostgreSQL's servers", c.Delay)
	}
	switch via {
	case viaGrid:
		return openGridBank(ctx, &c, report)
	case viaPostgres:
		return openPostgresBank(ctx, &c, 1, report)
	}
	return openPostgresBank(ctx, &c, quorumServers, report)
}

// balances are the sums of a bank's tables. All start at 0.
type balances struct {
	accounts, tellers, branches, history int64
	// records counts the history, except for the records of calls whose outcome the caller did not learn.
	records int64
}

// check verifies that every transaction took effect whole or not at all, and each acknowledged one once.
func (b balances) check(acknowledged int64) error {
	if b.accounts != b.history || b.tellers != b.history || b.branches != b.history {
		return fmt.Errorf("bench: the balances disagree: accounts %d, tellers %d, branches %d, history %d", b.accounts, b.tellers, b.branches, b.history)
	}
	if b.records != acknowledged {
		return fmt.Errorf("bench: the history has %d records, but %d calls were acknowledged", b.records, acknowledged)
	}
	return nil
}
