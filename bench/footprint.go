package bench

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/spacegrid/spacegrid/grid"
)

const (
	// manyKeys is the size of a large grid.
	manyKeys = 5_000_000
	// restFor is how long a server is left alone before its memory counts as that at rest.
	restFor = 20 * time.Second
	// rewrites is how often every entry is written again, on average, to age a server.
	rewrites = 5
)

var errNoProcesses = errors.New("bench: memory and processor time are read of members' own processes, on Linux (set Start.Program)")

// footprint is the resident memory of processes, in bytes.
type footprint struct{ now, peak float64 }

// footprintAfter waits, and returns the sum over processes.
func footprintAfter(ctx context.Context, wait time.Duration, pids []int) (f footprint, err error) {
	if len(pids) == 0 {
		return f, errNoProcesses
	}
	select {
	case <-time.After(wait):
	case <-ctx.Done():
		return f, context.Cause(ctx)
	}
	for _, pid := range pids {
		status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
		if err != nil {
			return f, fmt.Errorf("%w: %w", errNoProcesses, err)
		}
		for name, sum := range map[string]*float64{"VmRSS:": &f.now, "VmHWM:": &f.peak} {
			_, after, _ := bytes.Cut(status, []byte(name))
			kib, ok := sumFields(bytes.Fields(after), 0, 1)
			if !ok {
				return f, fmt.Errorf("bench: process %d has ended", pid)
			}
			*sum += float64(kib << 10)
		}
	}
	return f, nil
}

// withClients calls fn with the clients that load a server.
func withClients(ctx context.Context, dial Dial, fn func([]Client) error) error {
	clients, err := dialAll(ctx, preloadClients, dial)
	if err == nil {
		err = fn(clients)
	}
	for _, c := range clients {
		err = errors.Join(err, c.Close())
	}
	return err
}

// writeAll writes every key once.
func writeAll(ctx context.Context, w Workload, dial Dial) error {
	w = w.withDefaults()
	if err := w.validate(); err != nil {
		return err
	}
	return withClients(ctx, dial, func(clients []Client) error { return preload(ctx, w, Load{}, clients, newPool(w, 1)) })
}

// age writes to drawn keys, rewrites times as often as there are keys.
func age(ctx context.Context, w Workload, dial Dial) error {
	w = w.withDefaults()
	pool := newPool(w, 2)
	return withClients(ctx, dial, func(clients []Client) error {
		return each(ctx, clients, func(ctx context.Context, i int, c Client) error {
			src := newSource(w, 2, i, preloadBatch, pool)
			for range rewrites * w.Keys / len(clients) / preloadBatch {
				if out, err := c.Do(ctx, src.next(preloadBatch)); err != nil || out.Failed > 0 {
					return errors.Join(err, out.Err)
				}
			}
			return nil
		})
	})
}

// entryBytes compares what one member and Redis take for an entry, fresh and aged.
func (c CompareConfig) entryBytes(ctx context.Context, report *Report) error {
	w := c.Workload
	w.Keys, w.Reads = cmp.Or(w.Keys, manyKeys), 0
	measure := func(t target) (perEntry [2]float64, err error) {
		empty, err := footprintAfter(ctx, 0, t.server)
		if err != nil {
			return perEntry, err
		}
		for i, write := range []func(context.Context, Workload, Dial) error{writeAll, age} {
			if err := write(ctx, w, t.dial); err != nil {
				return perEntry, err
			}
			full, err := footprintAfter(ctx, restFor, t.server)
			if err != nil {
				return perEntry, err
			}
			perEntry[i] = (full.now - empty.now) / float64(w.Keys)
		}
		report.notef("entry-bytes: %s holds %s entries in %.0f resident bytes each, and in %.0f after %d rewrites", t.name, grouped(float64(w.Keys)), perEntry[0], perEntry[1], rewrites)
		return perEntry, nil
	}
	return c.withMembers(ctx, 1, func(m *members, _ *grid.Grid) error {
		ours, err := measure(m.target(DialRESP(m.plans[0].RESP)))
		if err != nil {
			return err
		}
		return c.withRedis(ctx, report, nil, func(redis target) error {
			theirs, err := measure(redis)
			if err == nil {
				report.limit("entry-bytes-fresh", ours[0], 0.8*theirs[0], "B")
				report.limit("entry-bytes-rewritten", ours[1], theirs[1], "B")
			}
			return err
		})
	})
}

// residentMemory measures what members take together after a load.
func (c CompareConfig) residentMemory(ctx context.Context, report *Report) error {
	w := c.Workload
	orDefault(&w.Keys, 1_000_000)
	return c.withMembers(ctx, c.Members, func(m *members, g *grid.Grid) error {
		if err := writeAll(ctx, w, DialGrid(g)); err != nil {
			return err
		}
		f, err := footprintAfter(ctx, restFor, m.pids())
		if err == nil {
			report.limit("memory", f.now/1e6, 1200, "MB")
			report.notef("memory: %s, %v after a load of %s entries; their peaks add up to %s MB", m.where(), restFor, grouped(float64(w.Keys)), grouped(f.peak/1e6))
		}
		return err
	})
}

// idle measures what each of some empty members takes while nobody calls.
func (c CompareConfig) idle(ctx context.Context, report *Report) error {
	l := c.Load.withDefaults()
	return c.withMembers(ctx, c.Members, func(m *members, _ *grid.Grid) error {
		if _, err := footprintAfter(ctx, l.Warmup, m.pids()); err != nil {
			return err
		}
		before, _ := processTicks(m.pids())
		f, err := footprintAfter(ctx, l.Duration, m.pids())
		if after, ok := processTicks(m.pids()); ok && err == nil {
			n := float64(c.Members)
			report.limit("idle-processor", 100*float64(after-before)/ticksPerSecond/l.Duration.Seconds()/n, 3, "% of a core")
			report.limit("idle-memory", f.now/n/(1<<20), 64, "MiB")
		}
		return err
	})
}
