package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/proof/pacer"
)

const (
	// writesBesideReads and writesBesideProbes are the default background loads, per second.
	writesBesideReads  = 10_000
	writesBesideProbes = 50_000
	// probeRate is the writes per second whose visibility is timed. probePoll is the pause between two
	// reads of one, and so the resolution of that time.
	probeRate = 200
	probePoll = 100 * time.Microsecond
	// manyCallers is enough concurrent callers to fill raft's batches.
	manyCallers = 1024
	// commitTimeout bounds the wait for pending writes after a run.
	commitTimeout = 2 * time.Minute
)

// viewRow is one measurement of [Views]. Each gets new members.
type viewRow struct {
	name    string
	measure func(*viewBench, context.Context) error
}

var viewRows = []viewRow{
	{"read", (*viewBench).read},
	{"write", (*viewBench).write},
	{"commit", (*viewBench).commit},
	{"visible", (*viewBench).visible},
	{"worker", (*viewBench).worker},
}

// Views measures views and eventual spaces on three members in memory, beside ReadLocal, a Go map and
// partitioned writes. cfg.Parts selects among "read", "write", "commit", "visible" and "worker"; the
// default is all. Load.Rate replaces the rate of the background writes in "read" and "visible". Only
// "worker" uses cfg.Start.Program: the others need their members in this process. Workload, Load, Runs
// and Progress apply as in [Compare]. On an error the report has what was measured before.
func Views(ctx context.Context, cfg CompareConfig) (Report, error) {
	report := newReport("views", cfg.Load.withDefaults().Seed)
	for _, name := range cfg.Parts {
		if !slices.ContainsFunc(viewRows, func(r viewRow) bool { return r.name == name }) {
			return report, fmt.Errorf("bench: no row is called %q (give some of read, write, commit, visible, worker)", name)
		}
	}
	if err := errors.Join(cfg.Workload.withDefaults().validate(), cfg.Load.withDefaults().validate()); err != nil {
		return report, err
	}
	for _, row := range viewRows {
		if len(cfg.Parts) > 0 && !slices.Contains(cfg.Parts, row.name) {
			continue
		}
		c := cfg.withDefaults()
		if c.Workload.Reads = 0; row.name == "worker" {
			orDefault(&c.Workload.Keys, 1_000_000)
		} else {
			c.Start.Program = ""
		}
		err := c.withMembers(ctx, c.Members, func(m *members, g *grid.Grid) error {
			report.notef("views, %s: %s", row.name, m.where())
			b := &viewBench{plan: c.plan(m), members: m, remote: g, w: c.Workload.withDefaults(), l: c.Load, report: &report}
			return row.measure(b, ctx)
		})
		if err != nil {
			return report, fmt.Errorf("bench: views, %s: %w", row.name, err)
		}
	}
	return report, nil
}

// viewBench is the setting of one row.
type viewBench struct {
	plan    plan
	members *members
	remote  *grid.Grid
	w       Workload
	l       Load // without defaults
	report  *Report
}

// read measures one reader on a member, while another member writes to the same entries.
func (b *viewBench) read(ctx context.Context) error {
	g, writer := b.members.grids[0], b.members.grids[1]
	replicated, partitioned := dialItems(writer, space.Replicated), dialItems(writer, space.Partitioned)
	var locked lockedMap
	for _, dial := range []Dial{replicated, partitioned, locked.dial} {
		if err := writeAll(ctx, b.w, dial); err != nil {
			return err
		}
	}
	view, err := grid.OpenView[viewItem](ctx, g, space.Replicated.String(), grid.ViewOptions{})
	if err != nil {
		return err
	}
	replica, err := grid.OpenSpace[viewItem](ctx, g, space.Partitioned.String())
	if err = cmp.Or(err, view.Sync(ctx)); err != nil {
		return err
	}
	keys, key := make([]any, b.w.Keys), make([]byte, b.w.KeySize)
	for i := range keys {
		putKey(key, uint64(i))
		keys[i] = string(key)
	}
	w, l := b.w, b.l
	w.Reads, l.Clients, l.Rate = 1, 1, 0
	reads := func(target string, writes Dial, read func(context.Context, any) (viewItem, error)) side {
		x := inside{op: func(i int) error {
			_, err := read(ctx, keys[i*7919%len(keys)])
			return err
		}}
		return b.side("view-read", target, func(ctx context.Context) (Result, error) {
			return b.besideWrites(ctx, writesBesideReads, 16, writes, func() (Result, error) {
				if _, err := x.turn(ctx, l.withDefaults().Warmup); err != nil {
					return Result{}, err
				}
				return x.turn(ctx, l.withDefaults().Duration)
			})
		})
	}
	cells, err := b.plan.inTurns(ctx, w, l,
		reads("view", replicated, view.Read), reads("ReadLocal", partitioned, replica.ReadLocal), reads("map", locked.dial, locked.read))
	if err == nil {
		b.report.compare(cells[:2], 0.9)
		b.report.Cells = append(b.report.Cells, cells[2])
	}
	return err
}

// write measures the latency of one caller on a member.
func (b *viewBench) write(ctx context.Context) error {
	l := b.l
	l.Clients, l.Rate = 1, 0
	cells, err := b.plan.inTurns(ctx, b.w, l,
		b.side("one-write", "eventual", func(ctx context.Context) (Result, error) { return Run(ctx, b.w, l, b.dialEventual) }),
		b.side("one-write", "partitioned", func(ctx context.Context) (Result, error) { return Run(ctx, b.w, l, b.dialPartitioned) }))
	if err == nil {
		b.report.Cells = append(b.report.Cells, cells...)
		b.report.limit("eventual-write-p50", cells[0].Result.Latency.P50, cells[1].Result.Latency.P50/20, "µs")
	}
	return err
}

// commit measures sustained writes. It has no warm-up, and the clock runs until the last write is
// committed, so that pending writes count for nothing.
func (b *viewBench) commit(ctx context.Context) error {
	measure := func(target string, callers int, dial Dial) error {
		l := b.l
		l.Clients, l.Rate, l.Warmup = callers, 0, -1
		cells, err := b.plan.inTurns(ctx, b.w, l, b.side("committed-writes", target, func(ctx context.Context) (Result, error) {
			r, err := Run(ctx, b.w, l, dial)
			if err != nil {
				return r, err
			}
			ended := time.Now()
			err = b.sync(ctx)
			catchUp := time.Since(ended).Seconds()
			r.Seconds += catchUp
			r.PerSecond, r.Figures = float64(r.Ops)/r.Seconds, Figures{"catch_up_ms": 1e3 * catchUp}
			return r, err
		}))
		b.report.Cells = append(b.report.Cells, cells...)
		return err
	}
	if err := measure("eventual", len(b.members.grids), b.dialEventual); err != nil {
		return err
	}
	return measure("partitioned", manyCallers, b.dialPartitioned)
}

// visible measures the time from when a write is due until every member reads it.
func (b *viewBench) visible(ctx context.Context) error {
	views := make([]*grid.Eventual[viewItem], len(b.members.grids))
	for i := range views {
		var err error
		if views[i], err = b.openEventual(ctx, i); err != nil {
			return err
		}
	}
	l := b.l
	l.Clients, l.Rate = 4*len(views), probeRate
	cells, err := b.plan.inTurns(ctx, b.w, l, b.side("visible-on-all", "eventual", func(ctx context.Context) (Result, error) {
		return b.besideWrites(ctx, writesBesideProbes, len(views), b.dialEventual, func() (Result, error) {
			return Run(ctx, b.w, l, func(_ context.Context, client int) (Client, error) {
				pace, err := pacer.New()
				return &visibilityProbe{key: "probe" + strconv.Itoa(client), writer: views[client%len(views)], views: views, pace: pace}, err
			})
		})
	}))
	if err == nil {
		b.report.Cells = append(b.report.Cells, cells...)
		b.report.limit("visible-p50", cells[0].Result.Latency.P50/1e3, 1, "ms")
		b.report.limit("visible-p99", cells[0].Result.Latency.P99/1e3, 20, "ms")
	}
	return err
}

// worker measures how long a new client takes to dial and load a view, and the heap that it then holds.
func (b *viewBench) worker(ctx context.Context) error {
	b.plan.sayf("write %s entries", grouped(float64(b.w.Keys)))
	if err := writeAll(ctx, b.w, dialItems(b.remote, space.Replicated)); err != nil {
		return err
	}
	cells, err := b.plan.inTurns(ctx, b.w, Load{Clients: 1}, b.side("new-worker", "view", func(ctx context.Context) (r Result, err error) {
		before, begun := liveHeap(), time.Now()
		g, err := b.members.dial(ctx)
		if err != nil {
			return r, err
		}
		defer func() { err = errors.Join(err, g.Close()) }()
		view, err := grid.OpenView[viewItem](ctx, g, space.Replicated.String(), grid.ViewOptions{MaxStale: grid.Forever})
		if err != nil {
			return r, err
		}
		if err := view.Sync(ctx); err != nil {
			return r, err
		}
		r.Seconds = time.Since(begun).Seconds()
		if r.Ops, err = view.Count(ctx, nil); err != nil || r.Ops != int64(b.w.Keys) {
			return r, cmp.Or(err, fmt.Errorf("the view has %d of %d entries", r.Ops, b.w.Keys))
		}
		r.PerSecond, r.Figures = float64(r.Ops)/r.Seconds, Figures{"heap_bytes_per_entry": (liveHeap() - before) / float64(r.Ops)}
		return r, nil
	}))
	if err == nil {
		cells[0].Load.Warmup, cells[0].Load.Duration = 0, 0 // it takes as long as it takes
		b.report.Cells = append(b.report.Cells, cells...)
		b.report.limit("worker-ready", cells[0].Result.Seconds, 3, "s")
		b.report.limit("worker-entry-bytes", cells[0].Result.Figures["heap_bytes_per_entry"], 220, "B")
	}
	return err
}

func liveHeap() float64 {
	runtime.GC()
	runtime.GC() // the first one only demotes pooled buffers
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return float64(m.HeapAlloc)
}

// side returns a side that leaves no pending writes for the next one to pay for.
func (b *viewBench) side(name, target string, measure func(context.Context) (Result, error)) side {
	return side{name, target, func(ctx context.Context, _ int) (Result, *float64, error) {
		before := readCores(b.plan.pids)
		r, err := measure(ctx)
		others := readCores(b.plan.pids).others(before)
		return r, others, cmp.Or(err, b.sync(ctx))
	}}
}

// sync waits until the members' eventual writes are committed.
func (b *viewBench) sync(ctx context.Context) (err error) {
	ctx, cancel := context.WithTimeout(ctx, commitTimeout)
	defer cancel()
	for _, g := range b.members.grids {
		err = cmp.Or(err, g.Sync(ctx))
	}
	return err
}

// besideWrites calls measure under an open load of writes, and adds the rate that those reached.
func (b *viewBench) besideWrites(ctx context.Context, rate float64, clients int, dial Dial, measure func() (Result, error)) (Result, error) {
	l := b.l
	l.Clients, l.Pipeline, l.Rate = clients, 64, cmp.Or(l.Rate, rate)
	var writes Result
	var writeErr error
	var wg sync.WaitGroup
	wg.Go(func() { writes, writeErr = Run(ctx, b.w, l, dial) })
	r, err := measure()
	wg.Wait()
	r.Figures = Figures{"writes_per_second": writes.PerSecond}
	if writes.PerSecond < 0.95*l.Rate {
		b.report.notef("views: in some runs the background writes stayed below %s a second, so those runs do not show the target", grouped(l.Rate))
	}
	return r, errors.Join(err, writeErr)
}
