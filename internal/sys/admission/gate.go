package admission

import (
	"context"
	"errors"
	"math/bits"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// A gate takes samples from sampleFrom slots in use, or after requestsToSample requests, until it is idle for
	// windowSamples. Requests are timed from timeFrom slots in use.
	sampleFrom       = 2 * minLimit
	requestsToSample = 16
	timeFrom         = minLimit / 2
	// slotLease is for how long a slot counts, at least; it usually ends before twice that. So requests that wait for
	// each other cannot deadlock, and those that hang do not keep others out.
	slotLease = 500 * time.Millisecond
	// maxWaiters limits the requests that wait and may be refused.
	maxWaiters = 1 << 16
	// A flow that holds less than 1/lightShare of the limit need not wait, up to twice the limit. Otherwise a closed
	// loop of quick requests would lose each slot that it releases to a queue of slow ones.
	lightShare = 4
)

// Gate admits the requests of all ports of one member. All methods may be called concurrently. A nil Gate admits
// everything.
type Gate struct {
	// threshold is the number of slots up to which TryEnter succeeds.
	threshold atomic.Int64
	// Slots are counted by the period of slotLease in which they were taken.
	current, previous atomic.Pointer[atomic.Int64]
	completed         atomic.Int64 // since the last sample: see sample.completed
	logDelay          atomic.Int64 // the latest in nanoseconds, since the last sample
	queued            atomic.Bool  // somebody waits
	limited           atomic.Bool  // there is a limit
	requests          atomic.Int32 // see countRequest
	arrived, returned atomic.Int64 // requests in this growthPeriod: see Gate.countArrival
	made              time.Time
	paceFrom          atomic.Int64 // nanoseconds since made; 0 while no samples are taken
	pacer             readPacer
	long              *LongWork

	mu struct {
		sync.Mutex
		limiter  limiter
		queue    fairQueue
		shedding shedding
		quotas   quotaTable
		stats    statistics
		// waited says that a request has waited or was refused since the last sample.
		waited bool
		// gaveUp is the number of callers that have left a running request since then.
		gaveUp           int64
		timer            *time.Timer // nil while no samples are taken
		sampled, rotated time.Time
		previousSlots    int64 // at the time rotated
		idleSamples      int
	}
}

// Ticket holds the slots of an admitted request. The zero value holds none.
type Ticket struct {
	gate    *Gate
	counter *atomic.Int64
	slots   int64
	flow    *flow     // nil if it came from TryEnter
	began   time.Time // zero if few requests were running
}

// NewGate returns a gate without quotas. It needs no Close: its timer stops by itself.
func NewGate() *Gate {
	g := &Gate{made: time.Now(), long: NewLongWork(LongWorkSlots(), sliceLease)}
	g.threshold.Store(sampleFrom)
	g.current.Store(new(atomic.Int64))
	g.previous.Store(new(atomic.Int64))
	return g
}

// LongWork returns the slots for work that keeps a processor busy.
func (g *Gate) LongWork() *LongWork {
	if g == nil {
		return nil
	}
	return g.long
}

// TryEnter is the fast path for a request of so many commands. If it reports false, call Enter, or go on without a
// ticket if the request is exempt.
func (g *Gate) TryEnter(commands int) (Ticket, bool) {
	if g == nil {
		return Ticket{}, true
	}
	slots := slotsOf(commands)
	if g.running()+slots > g.threshold.Load() || g.queued.Load() {
		return Ticket{}, false
	}
	if g.countRequest() {
		g.mu.Lock()
		defer g.mu.Unlock()
		g.startSamplingLocked(time.Now())
	}
	return g.take(slots), true
}

// countRequest counts up to requestsToSample requests since the last sample, and reports whether this one is the last.
func (g *Gate) countRequest() bool {
	return g.requests.Load() < requestsToSample && g.requests.Add(1) == requestsToSample
}

// Enter blocks until a request may begin. It fails with [ErrRefused] if the gate sheds load, if the deadline of ctx is
// near, or if the caller has given up.
func (g *Gate) Enter(ctx context.Context, r *Request) (Ticket, error) {
	began := time.Now()
	patience, err := g.awaitQuota(ctx, r, began)
	if err != nil {
		return Ticket{}, err
	}
	if patience <= 0 && !r.Patient && g.limited.Load() {
		g.mu.Lock()
		defer g.mu.Unlock()
		g.countGiveUpLocked(began, began)
		return Ticket{}, ErrRefused
	}
	ticket, w, err := g.enqueue(r, patience, unprobed)
	if errors.Is(err, errProbe) {
		ticket, w, err = g.enqueue(r, patience, probeScheduler())
	}
	if w == nil {
		return ticket, err
	}
	var expired <-chan time.Time
	if !r.Patient {
		timer := time.NewTimer(patience - time.Since(began))
		defer timer.Stop()
		expired = timer.C
	}
	var gaveUp time.Time
	select {
	case <-w.done:
		if w.err == nil && r.GaveUp != nil {
			gaveUp = r.GaveUp()
		}
		if gaveUp.IsZero() {
			g.mu.stats.addWait(time.Since(began))
			return w.ticket, w.err
		}
	case gaveUp = <-expired:
	case <-ctx.Done():
		gaveUp = time.Now()
	}
	g.abandon(w, gaveUp)
	return Ticket{}, ErrRefused
}

// enqueue admits a request, refuses it, or returns its waiter. It may return errProbe if scheduler is unprobed.
func (g *Gate) enqueue(r *Request, patience time.Duration, scheduler schedulerState) (Ticket, *waiter, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	now, slots, running, q := time.Now(), slotsOf(r.Commands), g.running(), &g.mu.queue
	if g.countRequest() || running+slots > sampleFrom {
		g.startSamplingLocked(now)
	}
	if r.Age > maxAge && !r.Patient && g.mu.shedding.active(now) {
		g.countRefusalLocked(now)
		return Ticket{}, nil, ErrRefused
	}
	if err := g.raiseCeilingLocked(r, running, scheduler); err != nil {
		return Ticket{}, nil, err
	}
	limit := g.mu.limiter.slots()
	f := q.flow(flowKey{r.Client, r.Class, r.Patient, r.Bytes >= largeBytes})
	defer q.forget(f)
	if q.waiters == 0 && running < limit || f.waiting == 0 && f.held < limit/lightShare && running < 2*limit {
		return g.grantLocked(f, slots, now), nil, nil
	}
	g.mu.waited = true
	switch {
	case r.NoWait:
		return Ticket{}, nil, ErrRefused
	case r.Patient:
	case q.waiters >= maxWaiters, g.excessLocked(now) >= 0 && f.waiting*int64(len(q.active)) >= q.impatient:
		g.countRefusalLocked(now)
		return Ticket{}, nil, ErrRefused
	}
	w := &waiter{flow: f, slots: slots, gaveUp: r.GaveUp, overtaken: overtakenUntil(patience, now).Add(-r.Age), done: make(chan struct{})}
	q.push(w)
	g.queued.Store(true)
	g.dispatchLocked(now)
	return Ticket{}, w, nil
}

// excessLocked returns by how many slots the queue is too long. It is negative unless the gate sheds load.
func (g *Gate) excessLocked(now time.Time) int64 {
	if !g.mu.shedding.active(now) {
		return -1
	}
	return g.mu.queue.impatient - max(minLimitGivingUp, g.mu.limiter.completedIn(shedWait))
}

// dispatchLocked admits waiters while slots are free. Then it refuses the excess, from the longest flow.
func (g *Gate) dispatchLocked(now time.Time) {
	q := &g.mu.queue
	for limit := g.mu.limiter.slots(); q.waiters > 0 && g.running() < limit; {
		w := q.pop(&g.mu.shedding.growth, now)
		w.ticket = g.grantLocked(w.flow, w.slots, now)
		close(w.done)
	}
	for q.impatient > 0 && g.excessLocked(now) > 0 {
		q.refuse(q.longest().oldest())
		g.countRefusalLocked(now)
	}
	g.queued.Store(q.waiters > 0)
}

func (g *Gate) grantLocked(f *flow, slots int64, now time.Time) Ticket {
	g.mu.queue.charge(f, slots, time.Duration(slots)*nominalCost)
	t := g.take(slots)
	t.flow, t.began = f, now
	return t
}

func (g *Gate) countRefusalLocked(now time.Time) {
	g.mu.shedding.refusedAt(now)
	g.mu.stats.refused++
	g.mu.stats.overloaded = now
}

// abandon ends the wait of a request whose caller has given up, or would before it got the answer.
func (g *Gate) abandon(w *waiter, at time.Time) {
	g.mu.Lock()
	defer g.mu.Unlock()
	now, q := time.Now(), &g.mu.queue
	switch t := &w.ticket; {
	case w.err != nil:
		return
	case w.element != nil:
		q.remove(w)
	default:
		t.counter.Add(-t.slots)
		q.charge(w.flow, -t.slots, -time.Duration(t.slots)*nominalCost)
	}
	q.forget(w.flow)
	g.countGiveUpLocked(at, now)
	g.dispatchLocked(now)
}

func (g *Gate) countGiveUpLocked(at, now time.Time) {
	g.mu.stats.expired++
	if g.mu.shedding.gaveUp(at, now); g.mu.shedding.active(now) {
		g.mu.shedding.refused, g.mu.stats.overloaded = now, now
	}
}

func (g *Gate) running() int64 { return g.current.Load().Load() + g.previous.Load().Load() }

func (g *Gate) take(slots int64) Ticket {
	counter := g.current.Load()
	t := Ticket{gate: g, counter: counter, slots: slots}
	if counter.Add(slots) >= timeFrom || g.limited.Load() {
		t.began = time.Now()
	}
	return t
}

// Held reports whether the ticket holds slots.
func (t *Ticket) Held() bool { return t.gate != nil }

// Release frees the slots. Call it when the request has ended, or before it blocks for as long as its caller wants.
// It may be called again.
func (t *Ticket) Release() {
	g := t.gate
	if g == nil {
		return
	}
	t.gate = nil
	t.counter.Add(-t.slots)
	if !t.began.IsZero() {
		g.completed.Add(t.slots * int64(min(time.Since(t.began), fullRequest)))
	}
	if t.flow == nil && !g.queued.Load() {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	now := time.Now()
	if f := t.flow; f != nil {
		used := min(now.Sub(t.began), slotLease) * time.Duration(t.slots)
		g.mu.queue.charge(f, -t.slots, used-time.Duration(t.slots)*nominalCost)
		g.mu.queue.forget(f)
		// A batch also takes longer than one request, so its slots count less here.
		g.mu.stats.addUse(f.key.client, now.Sub(t.began)*time.Duration(bits.Len64(uint64(t.slots))), now)
	}
	g.dispatchLocked(now)
}

// GaveUp reports that a caller left at some time before its request had ended, after at least MinPatience.
func (g *Gate) GaveUp(at time.Time) {
	if g == nil {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	// Some callers always leave. It counts only if they are a quarter of all.
	if g.mu.gaveUp++; g.mu.timer != nil && g.mu.gaveUp*4 > g.mu.limiter.completedIn(sampleInterval) {
		g.mu.shedding.gaveUp(at, time.Now())
	}
}

// ReportLogDelay reports for how long a command has waited that did not fit into a log entry.
func (g *Gate) ReportLogDelay(d time.Duration) { g.logDelay.Store(int64(d)) }

// Shedding reports whether the gate refuses what it cannot serve soon.
func (g *Gate) Shedding() bool {
	if g == nil {
		return false
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.mu.shedding.active(time.Now())
}

// setThresholdLocked sends every request through Enter while there is a limit or a quota, and else only those that
// must start the sampling or wait.
func (g *Gate) setThresholdLocked() {
	g.limited.Store(g.mu.limiter.limit > 0)
	switch {
	case g.mu.limiter.limit > 0, len(g.mu.quotas.byClient) > 0:
		g.threshold.Store(0)
	case g.mu.timer != nil:
		g.threshold.Store(g.mu.limiter.slots())
	default:
		g.threshold.Store(sampleFrom)
	}
}
