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

// goodputGoals are the shares of capacity to reach, by factor.
var goodputGoals = map[float64]float64{3: 0.8, 10: 0.6}

// Run measures each way to sell, or each greedy client, on a fresh cluster. It returns an error if a measurement
// cannot be made or the orders are wrong. The report then has what was measured. See also [Report.Problems].
func Run(ctx context.Context, cfg Config) (*Report, error) {
	cfg = cfg.withDefaults()
	report := &Report{
		Seconds: cfg.Duration.Seconds(), DeadlineMillis: cfg.Deadline.Milliseconds(), Connections: cfg.Connections,
		Reconnect: cfg.Reconnect, Hot: cfg.Hot, Quota: cfg.Quota,
	}
	if err := cfg.Validate(); err != nil {
		return report, err
	}
	names, measure := cfg.Via, (*cluster).measureSales
	if len(cfg.Greedy) > 0 {
		names, measure = cfg.Greedy, (*cluster).measureGreedy
	}
	var errs []error
	for _, name := range names {
		cfg.Progress("%s: start %d members", name, members)
		if err := withCluster(ctx, &cfg, name, report, func(c *cluster) error { return measure(c, ctx, name, report) }); err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", name, err))
		}
		if ctx.Err() != nil {
			break
		}
	}
	return report, errors.Join(errs...)
}

// measureSales measures capacity and each surge. It checks the orders last, to include sales that commit late.
func (c *cluster) measureSales(ctx context.Context, via string, report *Report) error {
	g, err := c.seller(ctx, via)
	if err != nil {
		return err
	}
	c.cfg.Progress("%s: capacity with %d callers", via, capacityCallers)
	result := &Sales{Via: via}
	var closedLoops []sample
	if result.Health, err = c.observe(ctx, func() error {
		return c.throttled(ctx, func() { closedLoops = g.closedLoop(ctx, capacityCallers, c.cfg.Warmup+c.cfg.Duration, patientTimeout) })
	}); err != nil {
		return err
	}
	result.Capacity = tally(closedLoops, c.cfg.Warmup, c.cfg.Duration, patientTimeout)
	report.Sales = append(report.Sales, result)
	if result.Capacity.Succeeded == 0 {
		return errors.New("surge: no sale succeeded in the closed loop (try a longer duration)")
	}
	var surges [][]sample
	for _, factor := range c.cfg.Factors {
		s := &Surge{Factor: factor, Scheduled: factor * result.Capacity.Goodput, Goal: goodputGoals[factor]}
		c.cfg.Progress("%s: %g times capacity, %.0f a second", via, factor, s.Scheduled)
		samples, recovery, err := c.surge(ctx, g, s)
		if err != nil {
			return err
		}
		s.Ratio = s.Goodput / result.Capacity.Goodput
		result.Surges, surges, closedLoops = append(result.Surges, s), append(surges, samples), append(closedLoops, recovery...)
	}
	stored, size, err := c.storedOrders(ctx, via)
	if err != nil {
		return err
	}
	_, wrong := checkOrders(closedLoops, stored, size, patientTimeout)
	for i, s := range result.Surges {
		s.Unacknowledged, err = checkOrders(surges[i], stored, size, c.cfg.Deadline)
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
