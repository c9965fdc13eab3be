package bench

import (
	"context"
	"errors"
	"fmt"
)

// durableWrites compares writes that a majority has synced with those that a single etcd or
// Redis has.
func (c CompareConfig) durableWrites(ctx context.Context, report *Report) (err error) {
	m, err := startDurable(ctx, c.Start, c.Members)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, m.close()) }()
	g, err := m.dial(ctx)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, g.Close()) }()
	report.notef("durable writes: %s, each with log and store; Redis is one server with appendfsync always", m.where())
	p, w, l := c.plan(m.members), c.Workload, c.Load
	w.Reads = 0
	targets := append([]target{m.target(DialGrid(g))}, c.peers(ctx, report, "etcd")...)
	for _, callers := range c.Callers {
		l.Clients, l.Pipeline = callers, 1
		cells, err := p.cell(ctx, fmt.Sprintf("durable-write-%d", callers), w, l, targets...)
		if err != nil {
			return err
		}
		report.compare(cells, byCallers(callers, 7, 15))
	}
	return c.withRedis(ctx, report, []string{"--appendonly", "yes", "--appendfsync", "always"}, func(redis target) error {
		l.Clients, l.Pipeline, p.pids = c.Clients, 16, append(p.pids, redis.server...)
		cells, err := p.cell(ctx, "durable-pipeline-16-set", w, l, m.target(DialRESP(m.plans[0].RESP)), redis)
		if err == nil {
			report.compare(cells, 0.5)
		}
		return err
	})
}
