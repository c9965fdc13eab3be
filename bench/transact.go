package bench

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime/pprof"
	"slices"
	"strings"
	"time"

	"github.com/spacegrid/spacegrid/internal/proof/delay"
)

// The goals of the transaction benchmark.
const (
	acrossAtLeast       = 0.85    // several partitions, as a share of one partition
	acrossGroupsAtLeast = 0.5     // the same with more members than copies
	changeAtLeast       = 1.0 / 3 // an uncontended Transact, as a share of Change
	mediansAtMost       = 20      // the longest wait, in medians
)

const (
	transactMembers    = 3
	transactClientsMax = 64

	layoutOne     = "one"
	layoutSeveral = "several"

	viaTransact = "transact"
	viaHandler  = "handler"
	viaMulti    = "multi"
	viaScript   = "script"
	viaChange   = "change"
	viaPostgres = "postgres"
	viaQuorum   = "quorum"

	// figureRuns is how often the function of a transaction or a handler ran for each sale.
	figureRuns = "runs_per_sale"
	// figureRoundTrips is the median latency divided by the round trip between members.
	figureRoundTrips = "median_round_trips"
)

// saleShape says what a sale buys: cart different items, drawn evenly from a catalog.
type saleShape struct {
	name          string
	catalog, cart int
}

var (
	hotItem    = saleShape{name: "item", catalog: 1, cart: 1}
	manyItems  = saleShape{name: "items", catalog: 4096, cart: 1}
	hotCarts   = saleShape{name: "cart", catalog: 10, cart: 3}
	saleShapes = []saleShape{hotItem, manyItems, hotCarts}
)

// goals returns the rates to reach, as multiples of one PostgreSQL server and of three. 0 is no goal.
func (s saleShape) goals(callers int) (postgres, quorum float64) {
	switch s {
	case hotItem:
		return 5, 20
	case manyItems:
		return byCallers(callers, 2, 4), 2
	}
	return 0, 0
}

// TransactConfig selects the cells of [Transact]. An empty list selects all.
type TransactConfig struct {
	// Callers are the numbers of concurrent callers. Default 64 and 1,024.
	Callers []int
	// Shapes are what a sale buys: "item" (the only one), "items" (one of 4,096) or "cart" (three of ten).
	Shapes []string
	// Layouts say whether the keys of a sale are in "one" partition or in "several".
	Layouts []string
	// Via are the ways to sell: "transact", "handler", "multi" and "script", and the baselines "change",
	// "postgres" (one server) and "quorum" (three servers with quorum commit, driven by pgbench).
	Via []string
	// Members is the number of durable members. Default 3.
	Members int
	// Groups is the number of raft groups. The default is that of grid.Config.
	Groups int
	// Delay is a round trip that is added between members, and between PostgreSQL's servers.
	Delay time.Duration
	// Through is the member, numbered from 1, whose handle or Redis port all callers use. With 0 they are
	// spread over all members. It cannot be combined with Clients.
	Through int
	// Clients is how many remote clients the Go callers share. With 0 they use the members' own handles.
	Clients int
	// ProfileDir, if set, is a directory that gets a CPU profile of each cell.
	ProfileDir string
	// Load gives the duration, the warm-up and the seed.
	Load Load
	// Runs is how often each cell is measured; the report has the median. Default 1.
	Runs int
	// Progress, if set, receives a line when a cell begins and when it ends.
	Progress func(string)
}

// withDefaults fills in the defaults and validates the selection.
func (c TransactConfig) withDefaults() (TransactConfig, error) {
	orDefault(&c.Runs, 1)
	orDefault(&c.Members, transactMembers)
	if len(c.Callers) == 0 {
		c.Callers = []int{64, 1024}
	}
	c.Load.Pipeline, c.Load.Rate, c.Load.Preload = 1, 0, PreloadNever
	errs := []error{
		chooseFrom(&c.Shapes, "shape", hotItem.name, manyItems.name, hotCarts.name),
		chooseFrom(&c.Layouts, "layout", layoutOne, layoutSeveral),
		chooseFrom(&c.Via, "way to sell", viaTransact, viaHandler, viaMulti, viaScript, viaChange, viaPostgres, viaQuorum),
		checkCount(c.Members, "members", membersMax),
		delay.Check(c.Delay),
	}
	if c.Through < 0 || c.Through > c.Members || c.Through > 0 && c.Clients > 0 {
		errs = append(errs, fmt.Errorf("bench: callers through member %d (give 0 to %d, and no remote clients)", c.Through, c.Members))
	}
	if slices.Min(c.Callers) < 1 || slices.Max(c.Callers) > clientsMax {
		errs = append(errs, fmt.Errorf("bench: %v callers (give 1 to %d)", c.Callers, clientsMax))
	}
	if c.Clients < 0 || c.Clients > transactClientsMax {
		errs = append(errs, fmt.Errorf("bench: %d clients (give 0 to %d)", c.Clients, transactClientsMax))
	}
	if !slices.ContainsFunc(c.Via, func(via string) bool { return via != viaChange }) && !slices.Contains(c.Shapes, manyItems.name) {
		errs = append(errs, fmt.Errorf("bench: %s is measured only with the shape %s", viaChange, manyItems.name))
	}
	return c, errors.Join(errs...)
}

// chooseFrom sets an empty selection to all choices, and rejects unknown names.
func chooseFrom(chosen *[]string, what string, all ...string) error {
	if len(*chosen) == 0 {
		*chosen = all
	}
	for _, name := range *chosen {
		if !slices.Contains(all, name) {
			return fmt.Errorf("bench: unknown %s %q (give %s)", what, name, strings.Join(all, ", "))
		}
	}
	return nil
}

// Transact measures sales on durable members in this process. A sale takes one of each of its
// items from the stock and writes an order, atomically. PostgreSQL runs the same transaction if it
// is installed. Failed sales are counted in the report. Transact returns an error if the stock and
// the orders disagree after a cell, together with the cells before that one.
func Transact(ctx context.Context, cfg TransactConfig) (report Report, err error) {
	if cfg, err = cfg.withDefaults(); err != nil {
		return report, err
	}
	report = newReport("transact", cfg.Load.withDefaults().Seed)
	b := &transactBench{cfg: cfg, plan: plan{runs: cfg.Runs, progress: cfg.Progress}, report: &report}
	if slices.Contains(cfg.Via, viaPostgres) {
		if b.postgres, err = startSalesDatabase(ctx, &report, 1, 0); err != nil {
			return report, err
		}
		defer func() { err = errors.Join(err, b.postgres.close()) }()
	}
	if slices.Contains(cfg.Via, viaQuorum) {
		if b.quorum, err = startQuorumDatabase(ctx, &report, cfg.Delay); err != nil {
			return report, err
		}
		defer func() { err = errors.Join(err, b.quorum.close()) }()
	}
	cluster, err := startDurable(ctx, Start{Groups: cfg.Groups, delay: cfg.Delay}, cfg.Members)
	if err != nil {
		return report, err
	}
	defer func() { err = errors.Join(err, cluster.close()) }()
	b.site = &salesSite{members: cluster.members, through: cfg.Through}
	defer func() { err = errors.Join(err, b.site.close()) }()
	if err := b.site.open(ctx, cfg.Clients); err != nil {
		return report, err
	}
	cfg.describe(&report)
	for _, callers := range cfg.Callers {
		for _, shape := range saleShapes {
			if !slices.Contains(cfg.Shapes, shape.name) {
				continue
			}
			if err := b.row(ctx, shape, callers); err != nil {
				return report, err
			}
		}
	}
	report.limit("failures in all cells", float64(b.failures), 0, "sales")
	return report, nil
}

// describe notes the setup in the report.
func (c TransactConfig) describe(report *Report) {
	where := "use the members' own handles"
	if c.Clients > 0 {
		where = fmt.Sprintf("share %d remote clients", c.Clients)
	}
	report.notef("transact: %d members on disk run in the measuring process; Go callers %s, and each caller of MULTI or a script has a connection to one member's Redis port", c.Members, where)
	report.notef("transact: after every cell, the stock of each item was verified against the orders, and the orders against the acknowledged sales")
	if c.Groups > 0 {
		report.notef("transact: the number of raft groups is set to %d", c.Groups)
	}
	if c.Through > 0 {
		report.notef("transact: all callers use member %d", c.Through)
	}
	if c.Delay > 0 {
		report.notef("transact: a round trip of %v is added between members, and between PostgreSQL's servers", c.Delay)
	}
}

// transactBench is one run of Transact.
type transactBench struct {
	cfg      TransactConfig
	plan     plan
	report   *Report
	site     *salesSite
	postgres *salesDatabase  // nil if it is not measured
	quorum   *quorumDatabase // likewise
	failures int64           // of the grid's cells
}

// saleBaselines are the cells that the grid's sales are compared with. One that is not measured is nil.
type saleBaselines struct{ postgres, quorum, change *Cell }

// row measures all selected cells of one shape and number of callers, and compares them.
func (b *transactBench) row(ctx context.Context, shape saleShape, callers int) error {
	base, err := b.baselines(ctx, shape, callers)
	if err != nil {
		return err
	}
	postgresAtLeast, quorumAtLeast := shape.goals(callers)
	for _, via := range []string{viaTransact, viaHandler, viaMulti, viaScript} {
		var one *Cell
		for _, layout := range []string{layoutOne, layoutSeveral} {
			if !slices.Contains(b.cfg.Via, via) || !slices.Contains(b.cfg.Layouts, layout) {
				continue
			}
			var s shop = &goShop{site: b.site, via: via}
			if via == viaMulti || via == viaScript {
				s = &redisShop{site: b.site, via: via}
			}
			c, err := b.cell(ctx, saleKeys{saleShape: shape, layout: layout}, callers, via, s)
			if err != nil {
				return err
			}
			switch {
			case layout == layoutOne:
				one = c
			case b.cfg.Members >= 2*transactMembers: // from then on there are several groups
				b.compare(c, one, "one partition", acrossGroupsAtLeast)
			default:
				b.compare(c, one, "one partition", acrossAtLeast)
			}
			if via == viaTransact && layout == layoutOne {
				b.compare(c, base.change, viaChange, changeAtLeast)
			}
			b.compare(c, base.postgres, viaPostgres, postgresAtLeast)
			b.compare(c, base.quorum, viaQuorum, quorumAtLeast)
			if l := c.Result.Latency; l.P50 > 0 {
				b.report.limit("longest wait, "+c.Name+" by "+via, l.Max/l.P50, mediansAtMost, "medians")
			}
			b.failures += c.Result.Failed + c.Result.Unanswered
		}
	}
	return nil
}

// baselines measures the selected baselines of a row.
func (b *transactBench) baselines(ctx context.Context, shape saleShape, callers int) (base saleBaselines, err error) {
	keys := saleKeys{saleShape: shape}
	if b.postgres != nil {
		base.postgres, err = b.cell(ctx, keys, callers, viaPostgres, b.postgres)
	}
	if err == nil && b.quorum != nil {
		base.quorum, err = b.cell(ctx, keys, callers, viaQuorum, b.quorum)
	}
	if err == nil && shape == manyItems && slices.Contains(b.cfg.Via, viaChange) {
		base.change, err = b.cell(ctx, keys, callers, viaChange, &goShop{site: b.site, via: viaChange})
	}
	return base, err
}

// compare adds the ratio of a cell to its baseline, if the baseline was measured.
func (b *transactBench) compare(c, baseline *Cell, name string, atLeast float64) {
	if baseline != nil {
		r := newRatio(*c, *baseline, atLeast)
		r.Peer = name
		b.report.Ratios = append(b.report.Ratios, r)
	}
}

// cell measures one shop and adds the cell to the report.
func (b *transactBench) cell(ctx context.Context, keys saleKeys, callers int, via string, s shop) (*Cell, error) {
	name := fmt.Sprintf("%s-%d", strings.TrimSuffix(keys.name+"-"+keys.layout, "-"), callers)
	w, load := Workload{Keys: keys.catalog}, b.cfg.Load
	load.Clients = callers
	cells, err := b.plan.inTurns(ctx, w, load, side{name: name, target: via, measure: func(ctx context.Context, turn int) (Result, *float64, error) {
		l := load.withDefaults()
		l.Warmup, l.Seed = load.Warmup, l.Seed+uint64(turn)
		return b.measure(ctx, s, keys, l, name+"-"+via)
	}})
	if err != nil {
		return nil, err
	}
	r := cells[0].Result
	b.plan.sayf("  %s/s, median %s µs, longest %s µs, %d failed", grouped(r.PerSecond), microText(r.Latency.P50), microText(r.Latency.Max), r.Failed+r.Unanswered)
	b.report.Cells = append(b.report.Cells, cells[0])
	return &cells[0], nil
}

// measure stocks the shop, sells under the load, verifies the outcome and empties the shop.
func (b *transactBench) measure(ctx context.Context, s shop, keys saleKeys, l Load, profile string) (r Result, others *float64, err error) {
	if err := s.stock(ctx, keys); err != nil {
		return r, nil, fmt.Errorf("bench: write the stock: %w", err)
	}
	stop, err := startProfile(b.cfg.ProfileDir, profile)
	if err != nil {
		return r, nil, err
	}
	var counts saleCounts
	before := readCores(nil)
	before.ok = before.ok && s != shop(b.postgres) && s != shop(b.quorum) // their processes would count as foreign
	b.site.runs.Store(0)
	if s == shop(b.quorum) {
		r, err = b.quorum.sell(ctx, l, &counts)
	} else {
		r, err = Run(ctx, Workload{Keys: 1}, l, counts.dial(s, keys, l.Seed))
	}
	others = readCores(nil).others(before)
	if err = errors.Join(err, stop()); err != nil {
		return r, nil, err
	}
	// Run counts only the measured interval, but no failure may go unreported.
	r.Failed = counts.failed.Load()
	if text := counts.failure.Load(); text != nil {
		r.Failure = *text
	}
	if runs, sold := b.site.runs.Load(), counts.sold.Load(); runs > 0 && sold > 0 {
		r.Figures = Figures{figureRuns: float64(runs) / float64(sold)}
	}
	if s != shop(b.postgres) {
		addRoundTrips(&r, b.cfg.Delay)
	}
	if err := verifySales(ctx, s, counts.sold.Load(), r.Failed+r.Unanswered); err != nil {
		return r, nil, err
	}
	return r, others, s.empty(ctx)
}

// addRoundTrips adds figureRoundTrips to a result, if there is a delay.
func addRoundTrips(r *Result, roundTrip time.Duration) {
	if roundTrip == 0 {
		return
	}
	if r.Figures == nil {
		r.Figures = Figures{}
	}
	r.Figures[figureRoundTrips] = r.Latency.P50 / micros(int64(roundTrip))
}

// startProfile starts a CPU profile of this process in dir, unless dir is empty.
func startProfile(dir, name string) (stop func() error, err error) {
	if dir == "" {
		return func() error { return nil }, nil
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, fmt.Errorf("bench: CPU profile: %w", err)
	}
	f, err := os.Create(filepath.Join(dir, name+".pprof"))
	if err != nil {
		return nil, fmt.Errorf("bench: CPU profile: %w", err)
	}
	if err := pprof.StartCPUProfile(f); err != nil {
		return nil, errors.Join(fmt.Errorf("bench: CPU profile: %w", err), f.Close())
	}
	return func() error {
		pprof.StopCPUProfile()
		return f.Close()
	}, nil
}
