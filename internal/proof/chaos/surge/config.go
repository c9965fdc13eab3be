package surge

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"
)

const (
	// maxFactor, maxDuration and maxConnections bound a run to what one machine can generate.
	maxFactor      = 100
	maxDuration    = 5 * time.Minute
	maxConnections = 60_000
	maxWorkers     = 16
	// minQuota keeps the pauses of a throttled member well below an election timeout.
	minQuota = 0.1
)

// Config describes a run. A zero field means its default.
type Config struct {
	// Folder gets a subfolder for each cluster, with the members' logs and data. It must exist.
	Folder string
	// Binary is the members' program. The default is this one.
	Binary string
	// MemberFlags are added to each member's command line.
	MemberFlags []string
	// Quota is each member's CPU quota, in cores. The default is none.
	Quota float64
	// Pin runs the members and the generator on separate halves of the processors. It needs Linux.
	Pin bool
	// Against is another build of the program. Its members are measured first, and the factors apply to their capacity.
	Against string
	// Control repeats each surge behind a plain limit of so many requests in flight. The default is no control.
	Control int
	// Workers is the number of workers that serve the route, 2 by default.
	Workers int

	// Via lists the ways to sell: redis, http, handler, entries or route. The default is the first three.
	Via []string
	// Hot makes every sale decrement one stock key instead of taking its own seat.
	Hot bool
	// Factors are the offered loads, as multiples of capacity. The default is 1, 3 and 10.
	Factors []float64
	// Greedy selects the run with a polite client, and lists its neighbours: keys, count, large or script.
	Greedy []string

	// Duration is the length of each measurement, 5 s by default. Warmup precedes a closed loop, 1 s by default.
	Duration, Warmup time.Duration
	// Deadline is how long a caller waits for a reply, 500 ms by default.
	Deadline time.Duration
	// Connections is the size of a surge's pool, 6,000 by default. It also bounds the Go client's calls in flight.
	Connections int
	// Reconnect replaces closed connections on demand. Otherwise the pool shrinks with each timeout.
	Reconnect bool

	// Progress gets a line for each step, and the members' addresses. It may be nil.
	Progress func(format string, args ...any)
}

func (c Config) withDefaults() Config {
	if len(c.Via) == 0 {
		c.Via = []string{viaRedis, viaHTTP, viaHandler}
	}
	if len(c.Factors) == 0 {
		c.Factors = []float64{1, 3, 10}
	}
	if c.Progress == nil {
		c.Progress = func(string, ...any) {}
	}
	c.Duration, c.Warmup = cmp.Or(c.Duration, 5*time.Second), cmp.Or(c.Warmup, time.Second)
	c.Deadline, c.Connections = cmp.Or(c.Deadline, 500*time.Millisecond), cmp.Or(c.Connections, 6000)
	c.Workers = cmp.Or(c.Workers, 2)
	return c
}

// Validate returns an error for the first setting that is out of range.
func (c Config) Validate() error {
	c = c.withDefaults()
	for _, via := range c.Via {
		if !slices.Contains([]string{viaRedis, viaHTTP, viaHandler, viaEntries, viaRoute}, via) {
			return fmt.Errorf("surge: cannot sell via %q (choose redis, http, handler, entries or route)", via)
		}
	}
	for _, kind := range c.Greedy {
		if !slices.Contains([]string{greedyKeys, greedyCount, greedyLarge, greedyScript}, kind) {
			return fmt.Errorf("surge: no greedy client %q (choose keys, count, large or script)", kind)
		}
	}
	for _, factor := range c.Factors {
		if valid := factor > 0 && factor <= maxFactor; !valid {
			return fmt.Errorf("surge: a factor of %g (give more than 0, up to %d)", factor, maxFactor)
		}
	}
	for _, d := range []time.Duration{c.Duration, c.Warmup, c.Deadline} {
		if d < time.Millisecond || d > maxDuration {
			return fmt.Errorf("surge: a duration of %s (give 1ms to %s)", d, maxDuration)
		}
	}
	return c.validateCluster()
}

func (c Config) validateCluster() error {
	switch validQuota := c.Quota == 0 || c.Quota >= minQuota; {
	case !validQuota:
		return fmt.Errorf("surge: a quota of %g cores (give 0 for none, or at least %g)", c.Quota, minQuota)
	case c.Connections < 1 || c.Connections > maxConnections:
		return fmt.Errorf("surge: %d connections (give 1 to %d)", c.Connections, maxConnections)
	case c.Control < 0:
		return fmt.Errorf("surge: a control of %d requests in flight (give 0 for none, or more)", c.Control)
	case c.Workers < 1 || c.Workers > maxWorkers:
		return fmt.Errorf("surge: %d workers (give 1 to %d)", c.Workers, maxWorkers)
	case c.Against != "" && slices.Contains(c.Via, viaRoute):
		return errors.New("surge: another build may lack the route (leave out against or route)")
	case c.Hot && slices.Contains(c.Via, viaEntries):
		return errors.New("surge: entries have no stock key (leave out hot or entries)")
	}
	return nil
}
