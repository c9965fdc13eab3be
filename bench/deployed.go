package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"

	"github.com/spacegrid/spacegrid/grid"
)

const (
	// deployedKeys is the default number of keys in the parts of this file: more than a processor's
	// cache holds.
	deployedKeys = 1_000_000
	// deepPipeline is the depth of their pipelined cells.
	deepPipeline = 16
)

// respCell is one workload of Redis commands.
type respCell struct {
	name     string
	pipeline int
	reads    float64
	client   respVariant
	preload  bool // every key is written first
	atLeast  float64
}

// respVariant is what a Redis client makes of a write.
type respVariant uint8

const (
	plainSets respVariant = iota
	increments
	mixedSizeSets // see mixedSizes
)

// singleMember compares one member with one Valkey on many keys.
func (c CompareConfig) singleMember(ctx context.Context, report *Report) error {
	return c.againstValkey(ctx, report, "single", 1, []respCell{
		{name: "incr", pipeline: deepPipeline, client: increments, preload: true, atLeast: 1.1}, // first: INCR refuses other values
		{name: "set", pipeline: deepPipeline, preload: true, atLeast: 1.2},
		{name: "set-mixed", pipeline: deepPipeline, client: mixedSizeSets, atLeast: 1.2},
	})
}

// clusterPort compares a cluster, through the Redis port of one member, with a Valkey primary that has
// asynchronous replicas.
func (c CompareConfig) clusterPort(ctx context.Context, report *Report) error {
	return c.againstValkey(ctx, report, "cluster", c.Members, []respCell{
		{name: "set", pipeline: deepPipeline, preload: true, atLeast: 0.8},
		{name: "set", pipeline: 1, atLeast: 0.8},
		{name: "get", pipeline: deepPipeline, reads: 1, atLeast: 0.9},
		{name: "get", pipeline: 1, reads: 1, atLeast: 0.9},
		{name: "read-90", pipeline: 1, reads: 0.9, atLeast: 0.8},
		{name: "set-mixed", pipeline: deepPipeline, client: mixedSizeSets, atLeast: 0.8}, // last: reads check the length
	})
}

// againstValkey measures cells at the first of some members and at the primary of as many Valkeys. The
// cells share their data.
func (c CompareConfig) againstValkey(ctx context.Context, report *Report, part string, copies int, cells []respCell) (err error) {
	m, err := startMembers(ctx, c.Start, copies)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, m.close()) }()
	report.notef("%s: %s, in memory; 'mixed' values are from 1 byte to twice the usual size", part, m.where())
	peer, err := startReplicatedRedis(ctx, c.valkeyProgram(), copies)
	if errors.Is(err, ErrNoRedis) {
		report.notef("%s: not compared with Valkey or Redis: %v", part, err)
	} else if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, peer.close()) }()
	p := c.plan(m)
	p.pids = append(p.pids, peer.pids()...)
	for _, cell := range cells {
		w, l := c.Workload.withKeys(deployedKeys), c.Load
		w.Reads, l.Clients, l.Pipeline, l.Preload = cell.reads, c.Clients, cell.pipeline, PreloadNever
		if cell.client == mixedSizeSets {
			w.ValueSize = min(2*w.ValueSize-1, valueSizeMax)
		}
		targets := []target{m.target(cell.client.dial(m.plans[0].RESP))}
		if len(peer) > 0 {
			targets = append(targets, target{name: peer[0].name, dial: cell.client.dial(peer[0].addr), server: peer.pids()})
		}
		if cell.preload {
			if err := writeAllAt(ctx, w, targets...); err != nil {
				return err
			}
		}
		measured, err := p.cell(ctx, fmt.Sprintf("%s-pipeline-%d-%s", part, cell.pipeline, cell.name), w, l, targets...)
		if err != nil {
			return err
		}
		report.compare(measured, cell.atLeast)
	}
	return nil
}

// diskCost compares members on disk with as many in memory, and the two clients of those on disk.
func (c CompareConfig) diskCost(ctx context.Context, report *Report) (err error) {
	disk, err := startDurable(ctx, c.Start, c.Members)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, disk.close()) }()
	g, err := disk.dial(ctx)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, g.Close()) }()
	report.notef("disk: %s, each with log and store", disk.where())
	p, w, l := c.plan(disk.members), c.Workload.withKeys(deployedKeys), c.Load
	w.Reads = 0
	var goClient Cell // with the most callers
	err = c.withMembers(ctx, c.Members, func(memory *members, inMemory *grid.Grid) error {
		both := p
		both.pids = slices.Concat(p.pids, memory.pids())
		targets := []target{disk.target(DialGrid(g)), {name: "spacegrid in memory", dial: DialGrid(inMemory), server: memory.pids()}}
		for _, callers := range slices.Sorted(slices.Values(c.Callers)) {
			l.Clients, l.Pipeline = callers, 1
			cells, err := both.cell(ctx, fmt.Sprintf("disk-write-%d", callers), w, l, targets...)
			if err != nil {
				return err
			}
			report.compare(cells, byCallers(callers, 0.6, 0.7))
			goClient = cells[0]
		}
		return nil
	})
	if err != nil {
		return err
	}
	l.Clients, l.Pipeline = c.Clients, deepPipeline
	cells, err := p.cell(ctx, fmt.Sprintf("disk-pipeline-%d-set", deepPipeline), w, l, disk.target(DialRESP(disk.plans[0].RESP)))
	if err != nil {
		return err
	}
	report.Cells = append(report.Cells, cells...)
	if base := goClient.Result.Figures[figureServerCPU]; base > 0 {
		report.limit("disk-set-cpu", cells[0].Result.Figures[figureServerCPU]/base, 1, "× "+goClient.Name)
	}
	return nil
}

// withKeys returns the workload with its defaults, of which that for Keys is keys.
func (w Workload) withKeys(keys int) Workload {
	orDefault(&w.Keys, keys)
	return w.withDefaults()
}

func writeAllAt(ctx context.Context, w Workload, targets ...target) error {
	for _, t := range targets {
		if err := writeAll(ctx, w, t.dial); err != nil {
			return fmt.Errorf("bench: write all keys to %s: %w", t.name, err)
		}
	}
	return nil
}

func (v respVariant) dial(addr string) Dial {
	return func(ctx context.Context, _ int) (Client, error) {
		c, err := dialRESP(ctx, addr)
		switch {
		case err != nil:
			return nil, err
		case v == mixedSizeSets:
			return &mixedSizes{Client: c}, nil
		}
		c.increments = v == increments
		return c, nil
	}
}

// mixedSizes is a Client that shortens each value to a uniformly distributed length, so that a write
// rarely has the size of the entry that it replaces. The length follows from the value's random bytes.
type mixedSizes struct {
	Client
	ops []Op
}

// Do implements Client.
func (c *mixedSizes) Do(ctx context.Context, ops []Op) (Outcome, error) {
	c.ops = append(c.ops[:0], ops...)
	for i := range c.ops {
		value, random := c.ops[i].Value, 0
		for _, b := range value[:min(len(value), 3)] {
			random = random<<8 | int(b)
		}
		c.ops[i].Value = value[:1+random%len(value)]
	}
	return c.Client.Do(ctx, c.ops)
}

// valkeyProgram returns the configured server, or else Valkey if it is installed, or else Redis.
func (c CompareConfig) valkeyProgram() string {
	valkey, _ := exec.LookPath("valkey-server") // empty if there is none
	return cmp.Or(c.Redis, valkey, "redis-server")
}
