package dispatch

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/network/tracing"
	"github.com/spacegrid/spacegrid/internal/network/wire"
	"github.com/spacegrid/spacegrid/internal/sys/wake"
)

// defaultTimeout applies to a request whose context has no deadline.
const defaultTimeout = 10 * time.Second

// forwardGrace is how long a closing member that has no unit, or none yet, waits for the calls that it has forwarded.
// It is the default grace period of a unit.
const forwardGrace = 5 * time.Second

// Config connects a [Dispatcher] to its grid.
type Config struct {
	// Self is nil in a client.
	Self Self
	// Members returns the members, or none while the grid's level is too low. It does not block.
	Members func() []Address
	// Ready returns nil if the grid's level allows services. It blocks only if that is in doubt.
	Ready func(context.Context) error
	// Agree blocks until Members is up to date with what the grid has decided, or ctx ends. Only a member calls it.
	Agree func(context.Context) error
	// Refresh tries to update what Members returns. Only a client calls it.
	Refresh func(context.Context) error
	// Pool has the connections to members, on which requests have the kind Kind. The dispatcher closes it.
	Pool Pool
	Kind uint8
	// Dial opens a worker's own connection. Only a client calls it.
	Dial wire.Dialer
	// AwaitCopies blocks until another process has this one's eventual writes, or ctx ends.
	AwaitCopies func(context.Context)
	// Traces reports whether the grid's level lets a client send trace contexts. It does not block.
	Traces func() bool
	// TracerProvider returns the provider for calls that arrive. Only members and workers call it.
	TracerProvider func() trace.TracerProvider
	Errors         Errors
}

// Pool keeps one connection to each address.
type Pool interface {
	Connect(ctx context.Context, addr string) (*wire.Conn, error)
	Close() error
}

// Self is the member that a dispatcher belongs to. Its methods do not block.
type Self interface {
	Name() string
	// Lookup reports whether a name is that of a method, and whether its unit is about to be deployed.
	Lookup(unit, name string) (method, expected bool)
	// Due counts the jobs that can be claimed in the partitions that the member leads, by space.
	Due() map[string]int
	// Memory returns the live heap as a share of its limit.
	Memory() float64
	// Superseded returns an error if another site takes over from the member's.
	Superseded() error
}

// Address names a member and its peer address.
type Address struct{ Name, Addr string }

// Errors are the grid's errors, which this package cannot import.
type Errors struct {
	Unavailable, Indeterminate, UnknownHandler, Closed error
	Refusal                                            func(code, message string) error
	TransientCode                                      func(error) string
}

// Dispatcher is the part of one grid handle that sends, balances and runs calls. It starts no goroutine
// until it is used. All methods are safe for concurrent use.
type Dispatcher struct {
	cfg      Config
	started  time.Time
	idPrefix string
	ids      atomic.Uint64
	members  memberPicker // of a client
	advising atomic.Int32 // the unknown names that are being looked up

	ctx     context.Context // ends with Abort
	cancel  context.CancelFunc
	leaving context.Context // ends with Leave
	leave   context.CancelFunc
	wg      sync.WaitGroup
	changed wake.Notifier // signals a new generation, or a peer's first answer
	settled wake.Notifier // signals the end of a call or of a session

	mu       sync.Mutex
	identity Identity
	units    map[string]*unit
	active   int  // calls that are queued or in flight
	closing  bool // calls from other processes are declined
	// generation counts the changes that long polls report at once.
	generation uint64
	declinedAt time.Time // of the last forwarded call that found no room

	workers  map[*link]struct{}
	peers    map[string]bool // those being polled, by name; true once they have answered or failed
	spilled  time.Time       // when a call last needed a peer
	attached bool            // the goroutine that attaches a worker has been started
	sessions int             // a worker's open connections to members

	cpu, cpuLong trend
}

// unit is what a process knows of one unit. It exists while the process, one of its workers or a polled
// peer has the unit.
type unit struct {
	name string
	balancer
	meter   meter
	pinned  meter          // of the calls that only this member can run, which are not reported
	hosted  *Hosted        // nil if this process does not have the unit
	waiting int            // the limit of the queue
	senders map[string]int // forwarded calls in flight, by the member that sent them
	// gone says when a target with a handler was last removed.
	gone map[string]time.Time
}

// meterOf returns the meter that counts a call. What no worker could take must not ask for more workers.
func (u *unit) meterOf(c *call) *meter {
	if c.memberOnly {
		return &u.pinned
	}
	return &u.meter
}

// Identity describes a process in the list of instances.
type Identity struct {
	Name     string // of a worker; empty keeps the generated one
	Revision string
	Program  string // see Instance.Program
	// Stop begins to shut a worker down, and does not block. If it is nil, StopWorker fails.
	Stop func()
}

// New returns a dispatcher. Call [Dispatcher.Close] or [Dispatcher.Abort] after use.
func New(cfg Config) *Dispatcher {
	random := strings.ToLower(rand.Text())
	d := &Dispatcher{
		cfg: cfg, started: time.Now(), idPrefix: random[:16] + "-",
		units: map[string]*unit{}, workers: map[*link]struct{}{}, peers: map[string]bool{}, generation: 1,
	}
	d.ctx, d.cancel = context.WithCancel(context.Background())
	d.leaving, d.leave = context.WithCancel(d.ctx)
	if cfg.Self != nil {
		d.identity.Name = cfg.Self.Name()
	} else {
		d.identity.Name = fmt.Sprintf("%.24s-%d-%s", hostname(), os.Getpid(), random[16:20])
	}
	return d
}

func hostname() string {
	name, _ := os.Hostname() // it is only a hint for people
	return name
}

// Identify sets the process's identity. Call it before a unit is deployed.
func (d *Dispatcher) Identify(id Identity) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if id.Name == "" || d.cfg.Self != nil {
		id.Name = d.identity.Name
	}
	d.identity = id
}

// Call calls a service and returns its response. An empty id is generated. It blocks until the outcome
// is known or ctx ends, for 10 seconds if ctx has no deadline.
func (d *Dispatcher) Call(ctx context.Context, unit, service, id string, request []byte) ([]byte, error) {
	if len(request) > MaxBodyBytes {
		return nil, &space.Error{Code: space.CodeTooLarge, Detail: "the request of a service", Hint: "send at most 1 MiB"}
	}
	if len(id) > MaxIDBytes || max(len(unit), len(service)) > MaxNameBytes {
		return nil, &space.Error{
			Code: space.CodeInvalid, Detail: "a name or the request id of the call is too long",
			Hint: fmt.Sprintf("names have at most %d bytes, and ids %d", MaxNameBytes, MaxIDBytes),
		}
	}
	if id == "" {
		id = d.newID()
	}
	c := &call{demand: demand{handler: servicePrefix + service}, unit: unit, id: id, body: request}
	r := Reply{Status: Unavailable} // unless the call is sent
	ctx, span, _ := tracing.StartCall(ctx, unit, service)
	if span != nil {
		defer func() { tracing.End(span, r.Status.errorType()) }()
	}
	return d.request(ctx, func(ctx context.Context) Reply {
		c.body = bytes.Clone(request) // an abandoned run may read it later
		r = d.admit(ctx, c)
		return r
	}, func(ctx context.Context) Reply {
		r = d.askAny(ctx, ctx.Value(idempotentKey{}) != nil, func() []byte { return c.encode(ctx, kindCall, "", d.cfg.Traces()) })
		return r
	})
}

func (d *Dispatcher) newID() string { return d.idPrefix + strconv.FormatUint(d.ids.Add(1), 36) }

// request runs a request of this process, by one function on a member and by the other in a client.
func (d *Dispatcher) request(ctx context.Context, member, client func(context.Context) Reply) ([]byte, error) {
	if d.ctx.Err() != nil {
		return nil, d.cfg.Errors.Closed
	}
	if _, ok := ctx.Deadline(); !ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, defaultTimeout)
		defer cancel()
	}
	if err := d.cfg.Ready(ctx); err != nil {
		return nil, err
	}
	do := member
	if d.cfg.Self == nil {
		// A port on a client's handle must not lend the handle's rights to its users.
		if err := access.From(ctx).Ended(); err != nil {
			return nil, err
		}
		do = client
	}
	r := do(ctx)
	if r.Status != OK {
		return nil, d.errorOf(r)
	}
	return r.Body, nil
}

// Leave marks the process as stopping, so it is no longer ready. A worker also takes no more calls from
// members, and Leave blocks until it has answered those that it has, or the grace period or ctx ends.
func (d *Dispatcher) Leave(ctx context.Context) {
	d.leave()
	d.await(ctx, d.Grace(), func() bool { return d.sessions == 0 })
}

// Close shuts down gracefully. It declines new calls from other processes, waits for the calls in
// progress for the longest grace period of a unit, and stops the units. It is safe to call twice.
func (d *Dispatcher) Close() {
	d.leave()
	d.mu.Lock()
	d.closing = true
	d.announce()
	d.mu.Unlock()
	grace := d.Grace()
	if grace == 0 && d.cfg.Self != nil {
		grace = forwardGrace
	}
	d.await(d.ctx, grace, func() bool { return d.active == 0 && d.sessions == 0 })
	for _, h := range d.Hosted() {
		h.stop(0)
	}
	d.Abort()
}

// Abort cancels all calls, closes the links and waits for the dispatcher's goroutines. It does not wait
// for application code.
func (d *Dispatcher) Abort() {
	d.mu.Lock()
	d.closing = true
	d.cancel()
	d.mu.Unlock()
	_ = d.cfg.Pool.Close() // the calls in flight get the error
	d.wg.Wait()
}

// start runs a goroutine that ends with d.ctx, unless that has ended. The caller holds d.mu.
func (d *Dispatcher) start(run func()) bool {
	if d.ctx.Err() != nil {
		return false
	}
	d.wg.Go(run)
	return true
}

// announce ends the long polls, because this process's offers have changed. The caller holds d.mu.
func (d *Dispatcher) announce() {
	d.generation++
	d.changed.Notify()
}

// await blocks until done, which is called with d.mu held, returns true, or a limit is reached.
func (d *Dispatcher) await(ctx context.Context, limit time.Duration, done func() bool) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for ctx.Err() == nil && d.ctx.Err() == nil {
		settled := d.settled.Changed()
		d.mu.Lock()
		ok := done()
		d.mu.Unlock()
		if ok {
			return
		}
		select {
		case <-settled:
		case <-ctx.Done():
		case <-d.ctx.Done():
		}
	}
}

// Hosted returns the units that this process runs, by name.
func (d *Dispatcher) Hosted() (all []*Hosted) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(d.units)) {
		if h := d.units[name].hosted; h != nil {
			all = append(all, h)
		}
	}
	return all
}

// Grace returns how long the process may take to finish its calls: the longest grace period of a unit.
func (d *Dispatcher) Grace() (longest time.Duration) {
	for _, h := range d.Hosted() {
		longest = max(longest, h.spec.Grace)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	for l := range d.workers {
		for _, s := range l.samples {
			longest = max(longest, s.Grace)
		}
	}
	return longest
}

// unitOf returns the state of a unit, and creates it if need be. The caller holds d.mu.
func (d *Dispatcher) unitOf(name string) *unit {
	u := d.units[name]
	if u == nil {
		u = &unit{name: name, waiting: DefaultWaiting, senders: map[string]int{}, gone: map[string]time.Time{}}
		d.units[name] = u
	}
	return u
}

// now returns the time for meters and trends.
func (d *Dispatcher) now() time.Duration { return time.Since(d.started) }
