package dispatch

import (
	"context"
	"math"
	"runtime"
	"slices"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/sys/stack"
)

// A call of a method always belongs to a member, which may pass one run of it to one of its own workers. A run has no
// effect until the member commits it. So it never waits in a queue and is never forwarded: if no worker has room, or
// the worker fails, the member runs it.

const (
	// localShare is the inverse of the share of its time for which a member runs a method itself although it has workers.
	// At a low load that saves a round trip, and at any load it keeps the time of a run known. localBurst is how far that
	// allowance accumulates, and maxLocalDebt how long one run can use it up.
	localShare   = 50
	localBurst   = 50 * time.Millisecond
	maxLocalDebt = time.Second
	// saturated is the share of its processors from which a process counts as fully used.
	saturated = 0.85
)

// MethodFunc runs a method on a worker. It calls answer at least once, possibly from another goroutine, with the result or
// with nil to decline. The first answer counts.
type MethodFunc func(ctx context.Context, request []byte, answer func([]byte))

// Methods is the state of a unit whose methods may run on workers, in one process.
type Methods struct {
	unit  string
	serve map[string]MethodFunc // on a worker, by the name of the handler; immutable once the unit is hosted

	// A member counts runs by where they took place.
	passed, contended, short atomic.Uint64
	trends                   struct{ passed, contended, short trend } // guarded by Dispatcher.mu
}

// NewMethods returns the state for a unit.
func NewMethods(unit string) *Methods { return &Methods{unit: unit, serve: map[string]MethodFunc{}} }

// Serve offers a method to the member of this worker. Call it before [Dispatcher.Host].
func (ms *Methods) Serve(name string, serve MethodFunc) { ms.serve[methodPrefix+name] = serve }

// Method returns a new state for one method on a member.
func (ms *Methods) Method(d *Dispatcher, name string) *Method {
	return &Method{d: d, of: ms, demand: demand{handler: methodPrefix + name, forwarded: true, onWorker: true}}
}

// Method finds a worker for the runs of one method that are worth passing on. It is safe for concurrent use.
type Method struct {
	d      *Dispatcher
	of     *Methods
	demand demand
	// localFrom is when the member's allowance of time is no longer used up (a token bucket).
	localFrom atomic.Int64
	turns     uint64 // guarded by d.mu
}

// Worker is a slot of a worker, reserved for one run.
type Worker struct {
	m      *Method
	unit   *unit
	target *target
	link   context.Context // ends when the worker falls silent
}

// Reserve returns the least busy worker for a movable run, or nil if the member should make it. The caller must call
// [Worker.Run].
func (m *Method) Reserve() *Worker {
	d := m.d
	if int64(d.now()) >= m.localFrom.Load() {
		return nil
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	u := d.units[m.of.unit]
	if u == nil || d.ctx.Err() != nil {
		return nil
	}
	t := u.acquire(&m.demand)
	if t == nil {
		return nil
	}
	// Beside workers that are fully used, the member takes half the share of one of them.
	if m.turns++; t.saturated && m.turns%uint64(2*len(d.workers)+1) == 0 {
		u.release(t, false)
		return nil
	}
	d.active++
	return &Worker{m: m, unit: u, target: t, link: t.link.responsive}
}

// User returns the user that the worker's connection has authenticated as, or nil if the grid is not secured.
func (w *Worker) User() *access.Who { return w.target.link.who }

// Run sends a run to the worker and frees the slot. It blocks until the worker answers, fails or falls silent, and
// reports whether there is a result. Of ctx it uses only the deadline and the trace.
func (w *Worker) Run(ctx context.Context, request []byte) (result []byte, ok bool) {
	d, l := w.m.d, w.target.link
	r := Reply{Status: statusDeclined}
	if l.mayRun(w.unit.name) {
		c := call{demand: w.m.demand, unit: w.unit.name, body: request}
		r = roundTrip(w.link, l.conn, l.kind, c.encode(ctx, kindForward, d.cfg.Self.Name(), l.traces.Load()))
	}
	d.mu.Lock()
	d.release(w.unit, w.target, r.Status == statusDeclined)
	d.mu.Unlock()
	if r.Status != OK {
		return nil, false
	}
	w.m.of.passed.Add(1)
	return r.Body, true
}

// RunKind says whether a worker could have taken a run.
type RunKind uint8

// The kinds of runs.
const (
	MovableRun   RunKind = iota
	ContendedRun         // for a hot key
	ShortRun             // it computes too little to be worth passing on
)

// LocalRun is a run on the member.
type LocalRun struct {
	m     *Method
	began time.Duration
	unit  *unit // whose meter counts it, if a worker could have taken it
}

// BeginLocal notes that the member runs the method itself. The caller must call End.
func (m *Method) BeginLocal(kind RunKind) LocalRun {
	r := LocalRun{m: m}
	switch kind {
	case ContendedRun:
		m.of.contended.Add(1)
	case ShortRun:
		m.of.short.Add(1)
	case MovableRun:
		r.began = m.d.now()
		m.d.mu.Lock()
		defer m.d.mu.Unlock()
		if r.unit = m.d.units[m.of.unit]; r.unit != nil {
			r.unit.meter.advance(r.began)
			r.unit.meter.running++
		}
	}
	return r
}

// End notes that the run has returned. Concurrent runs may lose an update of the allowance, which does no harm.
func (r *LocalRun) End() {
	if r.unit == nil {
		return
	}
	m, now := r.m, r.m.d.now()
	took := now - r.began
	m.localFrom.Store(int64(min(max(time.Duration(m.localFrom.Load()), now-localBurst)+localShare*took, now+maxLocalDebt)))
	m.d.mu.Lock()
	defer m.d.mu.Unlock()
	r.unit.meter.advance(now).completed++
	r.unit.meter.running--
}

// runMethod runs a method on a worker. The slot is freed when the handler returns, so one that hangs still counts.
func (h *Hosted) runMethod(ctx context.Context, c *call) Reply {
	answers := make(chan []byte, 1)
	answer := func(result []byte) {
		select {
		case answers <- result:
		default:
		}
	}
	go func() {
		defer func() {
			h.finish(c)
			answer(nil) // the handler may have ended its goroutine
		}()
		stack.Reserve()
		h.spec.Methods.serve[c.handler](ctx, c.body, answer)
	}()
	select {
	case result := <-answers:
		if result != nil {
			runtime.Gosched() // so that the runs that are ready go first, and their answers share one write
			return Reply{Body: result}
		}
	case <-ctx.Done():
	}
	return Reply{Status: Unavailable}
}

// MethodRates are the runs of methods per second that a member has not counted in its Rates.
type MethodRates struct {
	Passed    float64 `json:"passed"`    // to its workers
	Contended float64 `json:"contended"` // for a hot key, which only the leader can serve
	Short     float64 `json:"short"`     // too short to be worth passing on
	// Own is the share of the member's processors that a worker could have saved it, at most.
	Own float64 `json:"own"`
}

// rates returns the rates of a member. busy is the mean number of its calls that a worker could take, and that do not wait for
// a method. The caller holds Dispatcher.mu.
func (ms *Methods) rates(now time.Duration, busy float64) *MethodRates {
	return &MethodRates{
		Passed:    ms.trends.passed.rate(now, float64(ms.passed.Load()), window),
		Contended: ms.trends.contended.rate(now, float64(ms.contended.Load()), window),
		Short:     ms.trends.short.rate(now, float64(ms.short.Load()), window),
		Own:       math.Min(busy/float64(runtime.GOMAXPROCS(0)), 1),
	}
}

// scalableCPU returns the part of an instance's CPU that asks for more instances. What a member spends on hot keys and on
// short runs does not, because workers would not get those.
func (in *Instance) scalableCPU() float64 {
	m := in.MethodRates
	if m == nil || m.Contended+m.Short == 0 {
		return in.CPU
	}
	movable := in.Completed + in.RoomRate + m.Passed
	return max(in.CPU*movable/(movable+m.Contended+m.Short), min(in.CPU, m.Own))
}

// MethodLimit says why more workers would not carry more calls of a unit's methods.
type MethodLimit string

// The limits. Without one the value is empty.
const (
	LimitHotKey MethodLimit = "hot-key" // most calls wait for the same entries
	LimitShort  MethodLimit = "short"   // most runs are too short to pass on
	LimitMember MethodLimit = "member"  // a member is fully used although its workers run the methods
)

// methodLimit returns what limits the methods of a unit with these instances.
func methodLimit(instances []Instance) MethodLimit {
	var total MethodRates
	local, full := 0.0, false
	for i := range instances {
		if in, m := &instances[i], instances[i].MethodRates; m != nil {
			total.Passed, total.Contended, total.Short, local = total.Passed+m.Passed, total.Contended+m.Contended, total.Short+m.Short, local+in.ownCompleted()
			full = full || in.CPU >= saturated && m.Passed > 0 && m.Own < in.CPU/4
		}
	}
	switch movable := total.Passed + local; {
	case total.Contended > max(movable, total.Short):
		return LimitHotKey
	case total.Short > movable:
		return LimitShort
	case full:
		return LimitMember
	}
	return ""
}

// ownCompleted returns the completed calls per second, less the share that has only waited for methods. Their runs are counted
// already, and a route that calls a method for a hot key would otherwise weigh as much as that call.
func (in *Instance) ownCompleted() float64 {
	if in.Calling == 0 {
		return in.Completed
	}
	return in.Completed * (1 - in.Calling/max(in.Running, in.Calling))
}

// blockedCalls returns the mean number of calls that wait for methods under a limit. On a worker they would wait just as
// long. While no member is fully used, short methods limit nothing yet, and more slots would carry more calls.
func blockedCalls(limit MethodLimit, instances []Instance) (calls float64) {
	full := slices.ContainsFunc(instances, func(in Instance) bool { return !in.Worker && in.CPU >= saturated })
	if limit == "" || limit == LimitShort && !full {
		return 0
	}
	for i := range instances {
		calls += instances[i].Calling
	}
	return calls
}
