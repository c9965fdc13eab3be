package surge

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
	"github.com/spacegrid/spacegrid/internal/sys/process"
)

const (
	// ThrottleReady is the line that spacegrid bench throttle prints when it begins.
	ThrottleReady = "throttling"

	members = 3
	// Each member's readiness is probed on a kept connection, with the default timeout of Kubernetes.
	probeInterval = 100 * time.Millisecond
	probeTimeout  = time.Second
	probeRequest  = "GET /readyz HTTP/1.1\r\nHost: localhost\r\n\r\n"
)

// Health is how the members fared during a measurement.
type Health struct {
	// The terms are summed over the raft groups. Each election raises the sum, also one that nobody wins.
	TermsBefore  uint64 `json:"terms_before"`
	TermsAfter   uint64 `json:"terms_after"`
	Probes       int64  `json:"probes"`
	FailedProbes int64  `json:"failed_probes"`
}

func (h Health) elections() uint64 { return h.TermsAfter - h.TermsBefore }

// cluster is three fresh member processes and a Go client.
type cluster struct {
	cfg        *Config
	lab        *lab.Lab
	client     *grid.Grid
	quota      float64     // 0 if there is none, or it cannot be applied
	processors *Processors // nil without Config.Pin
	workers    []*lab.Process
}

// withCluster starts a cluster, calls use, and kills the members. It records in the report whether the quota applies.
func withCluster(ctx context.Context, cfg *Config, name string, report *Report, use func(*cluster) error) (err error) {
	folder, err := os.MkdirTemp(cfg.Folder, name+"-")
	if err != nil {
		return fmt.Errorf("surge: create a folder for the members: %w", err)
	}
	l, err := lab.Open(ctx, lab.Config{
		Folder: folder, Binary: cfg.Binary, Command: []string{"bench", "member", "--surge"}, Flags: cfg.MemberFlags,
		Members: members, Doors: true, DiskBytes: -1,
	})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, l.Died(), l.End()) }()
	c := &cluster{cfg: cfg, lab: l, quota: cfg.Quota, processors: report.Processors}
	if err := c.start(ctx); err != nil {
		return err
	}
	if err := c.throttled(ctx, func() {}); err != nil {
		c.quota, report.Quota, report.QuotaError = 0, 0, err.Error()
	}
	if c.client, err = l.Connect(ctx); err != nil {
		return err
	}
	return errors.Join(use(c), c.workersDied(), c.client.Close())
}

// start returns when leaders have stopped moving, so that a later change of term is due to the load.
func (c *cluster) start(ctx context.Context) error {
	if err := c.processors.startOn((*Processors).ofMembers, c.lab.StartAll); err != nil {
		return err
	}
	for i, m := range c.lab.All() {
		c.cfg.Progress("%s: pid %d, http %s, resp %s, log %s", m.Name(), m.PID(), c.lab.Door("http", i), c.lab.Door("resp", i), m.Process().Log())
	}
	if err := c.lab.AwaitReady(ctx); err != nil {
		return err
	}
	if err := c.lab.AwaitWhole(ctx); err != nil {
		return err
	}
	return c.lab.AwaitAligned(ctx, setupTimeout)
}

func (c *cluster) respGenerator(encode encoder) *generator {
	return newGenerator(func(i int) caller {
		return &socketCaller{addr: c.lab.Door("resp", i%members), protocol: respProtocol, encode: encode}
	})
}

func (c *cluster) httpGenerator(encode encoder) *generator {
	return newGenerator(func(i int) caller {
		return &socketCaller{addr: c.lab.Door("http", i%members), protocol: httpProtocol, encode: encode}
	})
}

// awaitMembers repeats the generator's request at each member until it succeeds.
func (g *generator) awaitMembers(ctx context.Context) error { return g.awaitServers(ctx, members) }

func (g *generator) awaitServers(ctx context.Context, servers int) error {
	for i := range servers {
		c := g.newCaller(i)
		err := lab.Poll(ctx, setupTimeout, "wait for a first success", func(ctx context.Context) error {
			return c.call(ctx, g.reserve(1), time.Now().Add(setupTimeout)).err()
		})
		if c.close(); err != nil {
			return err
		}
	}
	return nil
}

// throttled calls load while the members have their quota. A throttle lets a member save up the time that it does
// not use, so each load gets a new one. It is a process of its own: a goroutine of the overloaded generator would
// resume members late, and so cause elections.
func (c *cluster) throttled(ctx context.Context, load func()) error {
	if c.quota == 0 {
		load()
		return nil
	}
	command := []string{c.lab.Binary(), "bench", "throttle", fmt.Sprint("--quota=", c.quota)}
	for _, m := range c.lab.All() {
		command = append(command, fmt.Sprint("--pid=", m.PID()))
	}
	throttle, err := process.Start("the throttle", filepath.Join(c.cfg.Folder, "throttle.log"), nil, command...)
	if err != nil {
		return err
	}
	if err = throttle.AwaitLine(ctx, ThrottleReady); err == nil {
		load()
	}
	return errors.Join(err, throttle.Stop())
}

// observe calls run, and meanwhile counts elections and failed readiness probes.
func (c *cluster) observe(ctx context.Context, run func() error) (h Health, err error) {
	if h.TermsBefore, err = c.terms(ctx); err != nil {
		return h, err
	}
	var probes, failures atomic.Int64
	var probing sync.WaitGroup
	running, stop := context.WithCancel(ctx)
	for i := range members {
		probing.Go(func() {
			probe := socketCaller{addr: c.lab.Door("http", i), protocol: httpProtocol}
			defer probe.close()
			for next := time.Now(); sleep(running, time.Until(next)); {
				next = time.Now().Add(probeInterval)
				probes.Add(1)
				if probe.exchange(ctx, []byte(probeRequest), 1, time.Now().Add(probeTimeout)).outcome != succeeded {
					failures.Add(1)
				}
			}
		})
	}
	err = run()
	stop()
	probing.Wait()
	h.Probes, h.FailedProbes = probes.Load(), failures.Load()
	if err == nil {
		h.TermsAfter, err = c.terms(ctx)
	}
	return h, err
}

// terms sums the highest term that any member has for each raft group.
func (c *cluster) terms(ctx context.Context) (uint64, error) {
	highest := map[int]uint64{}
	for _, m := range c.lab.All() {
		var status lab.Status
		if err := m.Died(); err != nil {
			return 0, err
		}
		if err := lab.Poll(ctx, setupTimeout, "read the terms", func(ctx context.Context) error { return m.Ask(ctx, "status", &status) }); err != nil {
			return 0, err
		}
		for _, g := range status.Groups {
			highest[g.Group] = max(highest[g.Group], g.Term)
		}
	}
	var sum uint64
	for _, term := range highest {
		sum += term
	}
	return sum, nil
}
