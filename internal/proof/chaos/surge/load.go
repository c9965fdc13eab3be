package surge

import (
	"context"
	"fmt"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
	"github.com/spacegrid/spacegrid/internal/proof/pacer"
)

const (
	// batchInterval is the resolution of a schedule. Requests within it are sent together, to save wakeups.
	batchInterval = time.Millisecond
	// maxRequests bounds the memory for the samples of one open loop.
	maxRequests = 10_000_000
	// dialers is how many connections are opened at once, well below a listen backlog.
	dialers = 32
	// dialInterval is the mean time between two reconnections, of which dialBurst may come together. At a higher rate
	// the generator would spend its share of the machine on them, and send every request too late.
	dialInterval = 500 * time.Microsecond
	dialBurst    = 200
	// setupTimeout bounds each step that is not measured.
	setupTimeout = time.Minute
	// errorPause keeps a closed-loop caller from spinning on errors.
	errorPause = 10 * time.Millisecond
)

// schedule is an open loop's constant rate, in requests per second.
type schedule struct {
	rate     float64
	duration time.Duration
}

func (s schedule) requests() int { return int(math.Ceil(s.rate * s.duration.Seconds())) }

// due returns when request i is to be sent, counted from the start.
func (s schedule) due(i int) time.Duration {
	return time.Duration(float64(i) * float64(time.Second) / s.rate).Truncate(batchInterval)
}

// generator makes one kind of request, and gives each request a unique id.
type generator struct {
	// newCaller returns an unconnected caller. Consecutive numbers use different members.
	newCaller func(number int) caller
	ids       *atomic.Int64
}

func newGenerator(newCaller func(number int) caller) *generator {
	return &generator{newCaller: newCaller, ids: new(atomic.Int64)}
}

// reserve returns the first of n unused ids.
func (g *generator) reserve(n int) int { return int(g.ids.Add(int64(n))) - n }

// closedLoop lets each caller send its next request when the last one has ended, until the duration has passed.
func (g *generator) closedLoop(ctx context.Context, callers int, duration, timeout time.Duration) []sample {
	samples := make([][]sample, callers)
	start := time.Now()
	var running sync.WaitGroup
	for i := range callers {
		running.Go(func() {
			c := g.newCaller(i)
			defer c.close()
			for due := time.Since(start); due < duration && ctx.Err() == nil; due = time.Since(start) {
				s := sample{id: g.reserve(1), due: due}
				s.measure(ctx, c, start, timeout)
				samples[i] = append(samples[i], s)
				if s.outcome != succeeded {
					sleep(ctx, errorPause)
				}
			}
		})
	}
	running.Wait()
	return slices.Concat(samples...)
}

// openLoop sends requests on schedule, without retries, and waits for the last one. A request that finds no
// caller in the pool is not sent.
func (g *generator) openLoop(ctx context.Context, p *pool, plan schedule, timeout time.Duration, pace pacer.Pacer) ([]sample, error) {
	if plan.requests() > maxRequests {
		return nil, fmt.Errorf("surge: %d requests exceed the limit of %d (lower the factor or the duration)", plan.requests(), maxRequests)
	}
	samples := make([]sample, plan.requests())
	first, start := g.reserve(len(samples)), time.Now()
	var running sync.WaitGroup
	for i := range samples {
		s := &samples[i]
		s.id, s.due = first+i, plan.due(i)
		if wait := s.due - time.Since(start); wait > 0 && !pace.Pause(ctx, wait) {
			break
		}
		if c := p.get(); c != nil {
			running.Go(func() {
				s.measure(ctx, c, start, timeout)
				p.put(c)
			})
		}
	}
	running.Wait()
	return samples, context.Cause(ctx)
}

// measure makes the sample's request, unless its deadline has already passed.
func (s *sample) measure(ctx context.Context, c caller, start time.Time, timeout time.Duration) {
	due := start.Add(s.due)
	if s.lag = time.Since(due); s.lag < timeout {
		s.reply = c.call(ctx, s.id, due.Add(timeout))
		s.latency = time.Since(due)
	}
}

// pool holds the callers that have no request in flight. It prefers those that are connected.
type pool struct {
	idle, closed chan caller
	reconnect    bool
	nextDial     time.Time
}

// openPool returns a pool of size callers, of which the first few are connected. The caller closes it.
func (g *generator) openPool(ctx context.Context, size, connected int, reconnect bool) (*pool, error) {
	p := &pool{idle: make(chan caller, size), closed: make(chan caller, size), reconnect: reconnect}
	dialing, ctx := errgroup.WithContext(ctx)
	dialing.SetLimit(dialers)
	callers := make([]caller, size)
	for i := range callers {
		callers[i] = g.newCaller(i)
		if i < connected {
			dialing.Go(func() error {
				return lab.Poll(ctx, setupTimeout, "connect the pool", func(ctx context.Context) error {
					return callers[i].ping(ctx, time.Now().Add(setupTimeout)).err()
				})
			})
		}
	}
	err := dialing.Wait()
	for _, c := range callers {
		p.put(c)
	}
	if err != nil {
		p.close()
		return nil, err
	}
	return p, nil
}

// get returns nil if no caller is available. It is for one goroutine.
func (p *pool) get() caller {
	select {
	case c := <-p.idle:
		return c
	default:
	}
	now := time.Now()
	if p.nextDial.After(now) || len(p.closed) == 0 {
		return nil
	}
	if earliest := now.Add(-dialBurst * dialInterval); p.nextDial.Before(earliest) {
		p.nextDial = earliest
	}
	p.nextDial = p.nextDial.Add(dialInterval)
	return <-p.closed
}

func (p *pool) put(c caller) {
	switch {
	case c.connected():
		p.idle <- c
	case p.reconnect:
		p.closed <- c
	}
}

func (p *pool) close() {
	for len(p.idle) > 0 {
		(<-p.idle).close()
	}
}

// sleep waits for d, and reports whether ctx is still alive.
func sleep(ctx context.Context, d time.Duration) bool {
	return (d <= 0 || pacer.Runtime{}.Pause(ctx, d)) && ctx.Err() == nil
}
