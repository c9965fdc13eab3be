package dispatch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"runtime"
	"strings"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/service/catalog"
	"github.com/spacegrid/spacegrid/internal/sys/admission"
	"github.com/spacegrid/spacegrid/internal/sys/pace"
)

// ErrTimeout is the cause with which the context of a service ends after Spec.Timeout.
var ErrTimeout = fmt.Errorf("the service has run out of time: %w", context.DeadlineExceeded)

var errStopping = errors.New("the process is stopping")

// Spec describes a unit that this process runs.
type Spec struct {
	Unit, Version  string
	Runs, Waiting  int
	Streams        int
	Timeout, Grace time.Duration
	Services       map[string]Service
	Routes         Routes
	// Methods is nil unless the unit's methods may run on workers.
	Methods   *Methods
	JobSpaces []string
	// Views returns the age of the unit's oldest view, and an error if one is stale. It does not block.
	Views func() (age time.Duration, stale error)
	// Totals returns what the unit's code has done in this process. It does not block.
	Totals func() Totals
	// Functions returns the recent runs of each of the unit's functions. It may be nil, and does not block.
	Functions func() []Function
	// Handlers describes the methods, services and scatters that this process runs. It may be nil, and does not block.
	Handlers func() []catalog.Handler
	// Keys has a function for each method, which returns the key of a request. An error refuses the request.
	Keys map[string]func(request []byte) ([]byte, error)
	// Stopped is called once, after the unit's last call. It may be nil.
	Stopped func()
	Logger  *slog.Logger
}

// Service is the code of a service. Serve runs on a goroutine of its own, and must not panic.
type Service struct {
	Serve      func(ctx context.Context, request []byte) Reply
	Idempotent bool
}

// Hosted is a unit that runs in this process.
type Hosted struct {
	d       *Dispatcher
	spec    Spec
	unit    *unit
	target  target
	stopped sync.Once

	// Guarded by d.mu.
	unhealthy  error
	stopping   bool
	readySince time.Time
	jobs       trend
	rooms      trend
	calling    trend
	streams    int // open ones
	detached   int // handlers of streams that run without a slot
}

// Host makes a unit available for calls, and in a client attaches the process to a member as a worker.
// unhealthy is as for [Hosted.SetHealth]. Host does not block.
func (d *Dispatcher) Host(spec Spec, unhealthy error) (*Hosted, error) {
	h := &Hosted{d: d, spec: spec, unhealthy: unhealthy}
	h.target = target{tier: tierLocal, handlers: map[string]bool{}, runs: spec.Runs, hosted: h}
	for name, s := range spec.Services {
		h.target.handlers[servicePrefix+name] = s.Idempotent
	}
	if spec.Methods != nil {
		for handler := range spec.Methods.serve {
			h.target.handlers[handler] = false
		}
	}
	for _, pattern := range spec.Routes.Bind(h) {
		h.target.handlers[routePrefix+pattern] = false
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.closing {
		return nil, d.cfg.Errors.Closed
	}
	h.unit = d.unitOf(spec.Unit)
	if h.unit.hosted != nil {
		if len(h.target.handlers) > 0 || spec.Stopped != nil {
			return nil, &space.Error{Code: space.CodeExists, Detail: fmt.Sprintf("this process already has a unit %q", spec.Unit), Hint: "drain it first"}
		}
		h.unit = &unit{} // several units of one name may share the jobs; the first stands for all
	}
	h.unit.hosted, h.unit.waiting, h.unit.targets = h, spec.Waiting, append(h.unit.targets, &h.target)
	h.applyHealth()
	h.instance() // the first readings, so that loading the views does not count as load
	if d.cfg.Self == nil && !d.attached {
		d.attached = d.start(d.keepAttached)
	}
	return h, nil
}

// SetHealth records the result of the application's readiness check. While it is an error, the unit
// takes no balanced calls in this process.
func (h *Hosted) SetHealth(err error) {
	h.d.mu.Lock()
	defer h.d.mu.Unlock()
	changed := (err == nil) != (h.unhealthy == nil)
	if h.unhealthy = err; changed {
		h.applyHealth()
	}
}

// applyHealth sets the limit of the local target. The caller holds d.mu.
func (h *Hosted) applyHealth() {
	if h.target.limit = 0; h.unhealthy == nil {
		h.target.limit = h.target.runs
		h.readySince = cmp.Or(h.readySince, time.Now())
	}
	h.unit.grant(&h.target)
	h.d.announce()
}

// Stop takes no more calls, waits for the running ones for the grace period, and calls Spec.Stopped.
func (h *Hosted) Stop() { h.stop(h.spec.Grace) }

func (h *Hosted) stop(grace time.Duration) {
	d := h.d
	d.mu.Lock()
	if !h.stopping {
		h.stopping = true
		d.removeTarget(h.unit, &h.target)
		d.announce()
	}
	d.mu.Unlock()
	d.await(d.ctx, grace, func() bool { return h.target.inflight+h.detached == 0 })
	if h.spec.Stopped != nil {
		h.stopped.Do(h.spec.Stopped)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if h.unit.hosted == h {
		h.unit.hosted = nil
	}
}

// Ready returns nil if every unit of this process is ready for calls, and else the first reason why not.
func (d *Dispatcher) Ready() error {
	all := d.Hosted()
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, h := range all {
		if _, err := h.ready(); err != nil {
			return fmt.Errorf("unit %s: %w", h.spec.Unit, err)
		}
	}
	return nil
}

// Healthy is Ready for the applications' own checks alone.
func (d *Dispatcher) Healthy() error {
	all := d.Hosted()
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, h := range all {
		if h.unhealthy != nil {
			return fmt.Errorf("unit %s: %w", h.spec.Unit, h.unhealthy)
		}
	}
	return nil
}

// ready returns the age of the unit's views, and why it is not ready. The caller holds d.mu.
func (h *Hosted) ready() (viewAge time.Duration, err error) {
	viewAge, stale := h.spec.Views()
	if h.stopping || h.d.leaving.Err() != nil {
		return viewAge, errStopping
	}
	return viewAge, cmp.Or(stale, h.unhealthy)
}

// instance describes the unit in this process. The caller holds d.mu.
func (h *Hosted) instance() Instance {
	d, now := h.d, h.d.now()
	in := Instance{
		Name: d.identity.Name, Worker: d.cfg.Self == nil, Version: h.spec.Version, Revision: d.identity.Revision, Host: hostname(), PID: os.Getpid(),
		State: Ready, ReadySince: h.readySince.UTC(), Runs: h.spec.Runs, Streams: h.streams, Grace: h.spec.Grace, JobSpaces: h.spec.JobSpaces,
		Rates: h.unit.meter.rates(now), Totals: h.spec.Totals(), CPU: min(d.cpu.rate(now, cpuTotal(), window), 1),
	}
	if in.Program = d.identity.Program; h.spec.Functions != nil {
		in.Functions = h.spec.Functions()
	}
	in.Calling = min(h.calling.rate(now, in.MethodWait.Seconds(), window), in.Running)
	if h.spec.Methods != nil && !in.Worker {
		in.MethodRates = h.spec.Methods.rates(now, in.Running-in.Calling)
	}
	in.JobRate = h.jobs.rate(now, float64(in.Jobs.Completed), window)
	in.RoomRate = h.rooms.rate(now, float64(in.RoomAnswers), window)
	age, err := h.ready()
	if in.ViewAge = age.Seconds(); errors.Is(err, errStopping) {
		in.State = Stopping
	} else if err != nil {
		in.State, in.Why = Unready, err.Error()
	}
	return in
}

// cpuTotal returns the processor time that the process has used, in seconds of all its processors.
func cpuTotal() float64 { return pace.ProcessTime().Seconds() / float64(runtime.GOMAXPROCS(0)) }

// run runs a call that has a slot of the local target. The slot is freed when the code returns, so
// code that was abandoned still counts.
func (h *Hosted) run(caller context.Context, c *call) Reply {
	queued := h.begin(c)
	if x := c.exchange; x != nil {
		defer h.finish(c)
		x.Serve(&runContext{Context: h.sheddable(c.trace.BeginAttempt(caller), queued), d: h.d, id: c.id}, c.body)
		c.trace.EndAttempt("")
		return Reply{}
	}

	if strings.HasPrefix(c.handler, methodPrefix) {
		return h.runMethod(caller, c)
	}

	// The code sees none of the caller's values but the trace: not its user, wherever it runs.
	ctx, cancel := context.WithCancel(h.d.ctx)
	defer cancel()
	serve := func(ctx context.Context) Reply { return h.serveForwarded(ctx, c) }
	if c.emit == nil {
		ctx, cancel = context.WithTimeoutCause(ctx, h.spec.Timeout, ErrTimeout)
		defer cancel()
		serve = func(ctx context.Context) Reply {
			return h.spec.Services[c.handler[len(servicePrefix):]].Serve(ctx, c.body)
		}
	}
	run, done := &runContext{Context: h.sheddable(ctx, queued), d: h.d, id: c.id}, make(chan Reply, 1)
	run.inheritTrace(caller, c)
	go func() {
		r := Reply{Status: Indeterminate, Body: goexit}
		defer func() {
			c.trace.EndAttempt(r.Status.errorType())
			h.finish(c)
			done <- r
		}()
		r = serve(run)
	}()
	select {
	case r := <-done:
		if r.Status == OK || ctx.Err() == nil {
			AwaitCopies(run)
			return r
		}
	case <-ctx.Done():
	case <-caller.Done():
	}
	if errors.Is(context.Cause(ctx), ErrTimeout) {
		r := failure(Indeterminate, "%s of unit %s took more than %v", c.handler, c.unit, h.spec.Timeout)
		r.Code = "timeout"
		return r
	}
	if h.d.ctx.Err() != nil {
		return failure(statusLost, "the process stopped before %s of unit %s had returned", c.handler, c.unit)
	}
	return failure(Indeterminate, "%s of unit %s was still running when its caller gave up", c.handler, c.unit)
}

var goexit = []byte("the handler has ended its goroutine")

// sheddable lets a worker's admission control refuse the first call that a run makes to the members.
func (h *Hosted) sheddable(ctx context.Context, queued int) context.Context {
	if h.Forwards() {
		return ctx
	}
	return admission.WithShedding(ctx, queued)
}

// begin counts a call as running, and returns how many still wait.
func (h *Hosted) begin(c *call) (queued int) {
	h.d.mu.Lock()
	defer h.d.mu.Unlock()
	m := h.unit.meterOf(c)
	m.advance(h.d.now())
	if m.running++; c.stream != nil {
		c.stream.call = c
	}
	return h.unit.queue.Len()
}

func (h *Hosted) finish(c *call) {
	h.d.mu.Lock()
	defer h.d.mu.Unlock()
	if s := c.stream; s != nil {
		if s.call = nil; s.detached {
			h.detached--
			h.d.active--
			h.d.settled.Notify()
			return
		}
	}
	h.countEnd(c)
	h.d.release(h.unit, &h.target, false)
}

// countEnd counts a running call as completed. The caller holds d.mu.
func (h *Hosted) countEnd(c *call) {
	m := h.unit.meterOf(c)
	m.advance(h.d.now()).completed++
	m.running--
}
