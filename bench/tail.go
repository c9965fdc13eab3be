package bench

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
)

// tailRate is how many reads are due a second while writers take all that they can get.
const tailRate = 2000

// tailOfReads measures the slowest reads of a large member under full writes, beside Redis.
func (c CompareConfig) tailOfReads(ctx context.Context, report *Report) error {
	w := c.Workload
	w.Keys, w.Reads = cmp.Or(w.Keys, manyKeys), 0
	measure := func(t target) error {
		if err := writeAll(ctx, w, t.dial); err != nil {
			return err
		}
		p := plan{runs: c.Runs, pids: t.server}
		t.server = nil // its processor time is that of both loads
		writing, reading, reads := c.Load, c.Load, w
		writing.Clients, writing.Pipeline, writing.Rate = c.Clients, 16, 0
		reading.Clients, reading.Pipeline, reading.Rate, reading.Preload, reads.Reads = c.Clients, 1, tailRate, PreloadNever, 1
		var written []Cell
		var failed error
		var wg sync.WaitGroup
		wg.Go(func() { written, failed = p.cell(ctx, "tail-writes", w, writing, t) })
		read, err := p.cell(ctx, "tail-reads", reads, reading, t)
		wg.Wait()
		report.Cells = slices.Concat(report.Cells, written, read)
		return errors.Join(err, failed)
	}
	if err := c.withMembers(ctx, 1, func(m *members, _ *grid.Grid) error { return measure(m.target(DialRESP(m.plans[0].RESP))) }); err != nil {
		return err
	}
	report.limit("tail-reads-p99.9", report.Cells[len(report.Cells)-1].Result.Latency.P999/1000, 5, "ms")
	if err := c.withRedis(ctx, report, nil, measure); err != nil {
		return err
	}
	applies := timeApplies(ctx, w.withDefaults())
	report.limit("tail-longest-apply", applies.Max/1000, 2, "ms")
	report.notef("tail: of single writes applied by one goroutine, 99.99 %% took less than %s µs", microText(applies.P9999))
	return ctx.Err()
}

// timeApplies writes every key into partitions in this process, and as many drawn ones again.
func timeApplies(ctx context.Context, w Workload) Latency {
	g, src, times := newPumpGrid(), newSource(w, 1, 0, 1, newPool(w, 1)), newRecorder()
	for i := range g.durable {
		g.durable[i].Store(math.MaxInt64) // nobody reads the changes
	}
	command := space.Command{Ops: make([]space.Op, 1)}
	for i := 0; i < 2*w.Keys && ctx.Err() == nil; i++ {
		op := src.next(1)[0]
		if i < w.Keys {
			op = src.fill(i, 1)[0]
		}
		command.Ops[0] = space.Op{Code: space.OpWrite, Space: pumpSpace, Key: op.Key, Value: op.Value, Kind: space.KindBytes}
		begun := g.now()
		g.apply(space.PartitionOf(op.Key, pumpPartitions), begun, &command)
		times.record(0, time.Duration(g.now()-begun), 1)
		if i%(1<<18) == 0 {
			g.trim()
		}
	}
	return times.latency()
}
