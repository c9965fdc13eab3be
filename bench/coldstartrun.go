package bench

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/spacegrid/spacegrid/grid"
)

const (
	figureFirstKey = "first_key_ms" // from the start until one key was answered
	figureServed   = "served_ms"    // from the start until all entries could be read
	figureCopies   = "copies_ms"    // from the start until every member held all entries
	// askPause is the time between two questions whether a server is there.
	askPause = 5 * time.Millisecond
)

// startMembers starts a cluster from its stores, waits until it serves every entry, and
// notes when every member holds them all.
func (c *ColdStartConfig) startMembers(ctx context.Context, dir string, n int) (r Result, others *float64, err error) {
	if err := forgetLogs(dir, n); err != nil { // of the run before
		return r, nil, err
	}
	if err := uncached(dir); err != nil {
		return r, nil, err
	}
	plans, err := planKept(ctx, dir, n)
	if err != nil {
		return r, nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, coldStartTimeout)
	defer cancel()
	before, begun := readCores(nil), time.Now()
	m, err := launch(ctx, c.Start, plans)
	if err != nil {
		return r, nil, err
	}
	defer func() { err = errors.Join(err, m.close()) }()
	m.patient(coldStartTimeout)
	r, err = c.await(ctx, begun, plans[0].RESP)
	if err != nil {
		return r, nil, err
	}
	if err := c.awaitCopies(ctx, m); err != nil {
		return r, nil, err
	}
	r.Figures[figureCopies] = float64(time.Since(begun).Microseconds()) / 1e3
	return r, readCores(m.pids()).others(before), nil
}

// launch starts members and does not wait for processes to serve. Members in this
// process serve when it returns.
func launch(ctx context.Context, s Start, plans []Member) (*members, error) {
	m := &members{plans: plans}
	var err error
	if s.Program == "" {
		err = m.startInside(ctx, 0)
	} else {
		err = m.launchProcesses(s)
	}
	if err != nil {
		return nil, errors.Join(err, m.close())
	}
	return m, nil
}

// startRedis starts Redis with its dump and waits until it has loaded it.
func (c *ColdStartConfig) startRedis(ctx context.Context, dir string) (r Result, others *float64, err error) {
	if err := uncached(dir); err != nil {
		return r, nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, coldStartTimeout)
	defer cancel()
	before, begun := readCores(nil), time.Now()
	server, err := startRedis(ctx, c.Redis, dir)
	if err != nil {
		return r, nil, err
	}
	defer func() { err = errors.Join(err, server.Close()) }()
	r, err = c.await(ctx, begun, server.Addr())
	return r, readCores([]int{server.process.pid()}).others(before), err
}

// await asks a server until it answers a key, and until it has all of them.
func (c *ColdStartConfig) await(ctx context.Context, begun time.Time, addr string) (r Result, err error) {
	w := newSource(c.Workload, c.Seed, 0, 1, newPool(c.Workload, c.Seed))
	read := w.fill(c.Workload.Keys/2, 1)
	read[0].Read = true
	err = poll(ctx, func() error {
		return withRESP(ctx, addr, func(client *respClient) error {
			out, err := client.Do(ctx, read)
			if err == nil && out.Missed > 0 {
				err = errors.New("the key is not there")
			}
			return errors.Join(err, out.Err)
		})
	})
	if err != nil {
		return r, fmt.Errorf("bench: a key is not answered: %w", err)
	}
	first := time.Since(begun)
	err = poll(ctx, func() error {
		return withRESP(ctx, addr, func(client *respClient) error {
			text, err := client.call(ctx, "DBSIZE")
			if err != nil {
				return err
			}
			if n, err := strconv.Atoi(text); err != nil || n != c.Workload.Keys {
				return fmt.Errorf("%s entries of %d", text, c.Workload.Keys)
			}
			return nil
		})
	})
	if err != nil {
		return r, fmt.Errorf("bench: not everything is loaded: %w", err)
	}
	served := time.Since(begun)
	c.took(&r, served)
	r.Figures = Figures{figureFirstKey: float64(first.Microseconds()) / 1e3, figureServed: float64(served.Microseconds()) / 1e3}
	return r, nil
}

// took fills in what loading everything in a time comes to.
func (c *ColdStartConfig) took(r *Result, d time.Duration) {
	r.Ops, r.Seconds = int64(c.Workload.Keys), d.Seconds()
	r.PerSecond = float64(r.Ops) / r.Seconds
}

// awaitCopies waits until every member holds every entry.
func (c *ColdStartConfig) awaitCopies(ctx context.Context, m *members) error {
	g, err := m.dial(ctx)
	if err != nil {
		return err
	}
	err = poll(ctx, func() error {
		for _, plan := range m.plans {
			b, err := g.Inspect(ctx, grid.MemberID(plan.Name), "partitions")
			if err != nil {
				return err
			}
			var partitions []struct {
				Entries int `json:"entries"`
			}
			if err := json.Unmarshal(b, &partitions); err != nil {
				return err
			}
			held := 0
			for _, p := range partitions {
				held += p.Entries
			}
			if held < c.Workload.Keys {
				return fmt.Errorf("%s has %d entries of %d", plan.Name, held, c.Workload.Keys)
			}
		}
		return nil
	})
	return errors.Join(err, g.Close())
}

// poll asks until there is no error any more, or ctx ends; then it returns the last.
func poll(ctx context.Context, ask func() error) error {
	for {
		err := ask()
		if err == nil {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("%w: %w", context.Cause(ctx), err)
		case <-time.After(askPause):
		}
	}
}

// iterate walks over everything in a store that nobody has open, by one plain
// iterator.
func (c *ColdStartConfig) iterate(dir string) (r Result, others *float64, err error) {
	if err := uncached(dir); err != nil {
		return r, nil, err
	}
	db, err := openPebble(dir, true)
	if err != nil {
		return r, nil, err
	}
	defer func() { err = errors.Join(err, db.Close()) }()
	before, begun := readCores(nil), time.Now()
	it, err := db.NewIter(nil)
	if err != nil {
		return r, nil, err
	}
	rows, size := 0, 0
	for ok := it.First(); ok; ok = it.Next() {
		value, err := it.ValueAndErr()
		if err != nil {
			return r, nil, errors.Join(err, it.Close())
		}
		rows++
		size += len(it.Key()) + len(value)
	}
	if err := it.Close(); err != nil {
		return r, nil, err
	}
	if rows < c.Workload.Keys || size < rows*c.Workload.ValueSize {
		return r, nil, fmt.Errorf("bench: %s has %d rows with %d bytes for %d entries", dir, rows, size, c.Workload.Keys)
	}
	c.took(&r, time.Since(begun))
	return r, readCores(nil).others(before), nil
}
