package surge

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spacegrid/spacegrid/internal/proof/pacer"
)

const (
	capacityCallers = 192
	// patientTimeout is the timeout of the callers whose latency is measured without a deadline.
	patientTimeout = 10 * time.Second

	// recoveryDelay after a surge, recoveryCallers must sell for recoveryDuration without an error.
	recoveryDelay    = 2 * time.Second
	recoveryCallers  = 16
	recoveryDuration = time.Second
	// recoveryTimeout bounds the wait for a cluster that needs longer.
	recoveryTimeout = time.Minute
)

// The shares of capacity to reach, by factor: at the members' ports, and at those of workers.
var (
	goodputGoals = map[float64]float64{3: 0.8, 10: 0.6}
	routeGoals   = map[float64]float64{3: 0.9, 10: 0.9}
)

// Run measures each way to sell, or each greedy client, on a fresh cluster. It returns an error if a measurement
// cannot be made or the orders are wrong. The report then has what was measured. See also [Report.Problems].
func Run(ctx context.Context, cfg Config) (report *Report, err error) {
	cfg = cfg.withDefaults()
	report = &Report{
		Seconds: cfg.Duration.Seconds(), DeadlineMillis: cfg.Deadline.Milliseconds(), Connections: cfg.Connections,
		Reconnect: cfg.Reconnect, Hot: cfg.Hot, Quota: cfg.Quota, Control: cfg.Control, Against: cfg.Against,
	}
	if err := cfg.Validate(); err != nil {
		return report, err
	}
	if cfg.Pin {
		if report.Processors, err = splitProcessors(); err != nil {
			return report, err
		}
		defer func() { err = errors.Join(err, moveTo(report.Processors.all)) }()
	}
	names, measure := cfg.Via, measureVia
	if len(cfg.Greedy) > 0 {
		names, measure = cfg.Greedy, measureNeighbour
	}
	var errs []error
	for _, name := range names {
		cfg.Progress("%s: start %d members", name, members)
		if err := measure(ctx, &cfg, name, report); err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", name, err))
		}
		if ctx.Err() != nil {
			break
		}
	}
	return report, errors.Join(errs...)
}

func measureNeighbour(ctx context.Context, cfg *Config, kind string, report *Report) error {
	return withCluster(ctx, cfg, kind, report, func(c *cluster) error { return c.measureGreedy(ctx, kind, report) })
}

// measureVia measures one way to sell, first with the other build if there is one.
func measureVia(ctx context.Context, cfg *Config, via string, report *Report) error {
	result := &Sales{Via: via}
	if cfg.Against != "" {
		other := *cfg
		other.Binary, other.Control, result.Against = cfg.Against, 0, &Sales{Via: via}
		if err := withCluster(ctx, &other, via, report, func(c *cluster) error { return c.measureSales(ctx, result.Against) }); err != nil {
			return fmt.Errorf("%s: %w", cfg.Against, err)
		}
	}
	err := withCluster(ctx, cfg, via, report, func(c *cluster) error { return c.measureSales(ctx, result) })
	if result.Health.Probes > 0 {
		report.Sales = append(report.Sales, result)
	}
	return err
}

// measureSales measures capacity and each surge. It checks the orders last, to include sales that commit late.
func (c *cluster) measureSales(ctx context.Context, result *Sales) error {
	via := result.Via
	g, err := c.seller(ctx, via)
	if err != nil {
		return err
	}
	c.cfg.Progress("%s: capacity with %d callers", via, capacityCallers)
	var closedLoops []sample
	if result.Health, err = c.observe(ctx, func() error {
		return c.throttled(ctx, func() { closedLoops = g.closedLoop(ctx, capacityCallers, c.cfg.Warmup+c.cfg.Duration, patientTimeout) })
	}); err != nil {
		return err
	}
	result.Capacity = tally(closedLoops, c.cfg.Warmup, c.cfg.Duration, patientTimeout)
	if result.Capacity.Succeeded == 0 {
		return errors.New("surge: no sale succeeded in the closed loop (try a longer duration)")
	}
	surges := map[*Surge][]sample{}
	measure := func(g *generator, name string, factor float64) (*Surge, error) {
		s := &Surge{Factor: factor, Scheduled: factor * result.base()}
		c.cfg.Progress("%s: %g times capacity, %.0f a second", name, factor, s.Scheduled)
		samples, recovery, err := c.surge(ctx, g, s)
		s.Ratio, surges[s], closedLoops = s.Goodput/result.base(), samples, append(closedLoops, recovery...)
		return s, err
	}
	for _, factor := range c.cfg.Factors {
		s, err := measure(g, via, factor)
		if err == nil && c.cfg.Control > 0 {
			s.Control, err = measure(g.limited(c.cfg.Control), via+", control", factor)
		}
		if err != nil {
			return err
		}
		s.Goal, result.Surges = goalOf(via, s), append(result.Surges, s)
	}
	return c.verify(ctx, result, closedLoops, surges)
}

// goalOf returns the share of capacity that a surge should reach, or 0. At the members' ports that of a control counts.
func goalOf(via string, s *Surge) float64 {
	switch {
	case via == viaRoute:
		return routeGoals[s.Factor]
	case s.Control != nil:
		return s.Control.Ratio
	}
	return goodputGoals[s.Factor]
}

// verify compares all replies with the stored orders.
func (c *cluster) verify(ctx context.Context, result *Sales, closedLoops []sample, surges map[*Surge][]sample) error {
	stored, size, err := c.storedOrders(ctx, result.Via)
	if err != nil {
		return err
	}
	_, wrong := checkOrders(closedLoops, stored, size, patientTimeout)
	for s, samples := range surges {
		s.Unacknowledged, err = checkOrders(samples, stored, size, c.cfg.Deadline)
		wrong = errors.Join(wrong, err)
	}
	result.Verified = wrong == nil
	return wrong
}

// surge runs the open loop at s.Scheduled and awaits the recovery. It fills in s, and returns the samples of both.
func (c *cluster) surge(ctx context.Context, g *generator, s *Surge) (samples, recovery []sample, err error) {
	p, err := g.openPool(ctx, c.cfg.Connections, c.cfg.Connections, c.cfg.Reconnect)
	if err != nil {
		return nil, nil, err
	}
	defer p.close()
	s.Health, err = c.observe(ctx, func() (err error) {
		ended := time.Now().Add(c.cfg.Duration)
		throttleErr := c.throttled(ctx, func() {
			// The runtime's timers are the cheapest, and their lateness is small beside the deadline.
			samples, err = g.openLoop(ctx, p, schedule{s.Scheduled, c.cfg.Duration}, c.cfg.Deadline, pacer.Runtime{})
			sleep(ctx, time.Until(ended.Add(recoveryDelay)))
		})
		if err = errors.Join(err, throttleErr); err == nil {
			recovery, err = c.awaitRecovery(ctx, g, ended, s)
		}
		return err
	})
	s.Tally = tally(samples, 0, c.cfg.Duration, c.cfg.Deadline)
	return samples, recovery, err
}

// awaitRecovery repeats a short closed loop until one has no error, so that no backlog reaches the next surge.
func (c *cluster) awaitRecovery(ctx context.Context, g *generator, ended time.Time, s *Surge) (all []sample, err error) {
	for first := true; time.Since(ended) < recoveryTimeout && ctx.Err() == nil; first = false {
		var samples []sample
		after := time.Since(ended)
		if err := c.throttled(ctx, func() { samples = g.closedLoop(ctx, recoveryCallers, recoveryDuration, c.cfg.Deadline) }); err != nil {
			return nil, err
		}
		all = append(all, samples...)
		t := tally(samples, 0, recoveryDuration, c.cfg.Deadline)
		normal := t.Succeeded > 0 && t.unsuccessful() == 0
		if first {
			s.After, s.Normal = t, normal
		}
		if normal {
			s.RecoverySeconds = after.Seconds()
			break
		}
	}
	return all, context.Cause(ctx)
}
