package admission

import (
	"math"
	"runtime"
	"slices"
	"sync/atomic"
	"time"
)

func (g *Gate) startSamplingLocked(now time.Time) {
	if g.mu.timer != nil {
		return
	}
	g.completed.Store(0)
	g.logDelay.Store(0)
	g.long.waited.Store(0)
	g.mu.limiter = limiter{resource: g.mu.limiter.resource}
	g.mu.rotated, g.mu.idleSamples, g.mu.gaveUp = now, 0, 0
	g.mu.timer = time.AfterFunc(math.MaxInt64, g.sample)
	g.scheduleSampleLocked(0)
	g.setThresholdLocked()
}

// scheduleSampleLocked sets the timer. Connections are paced until the sample if the last one has seen a long delay,
// and else once it is late.
func (g *Gate) scheduleSampleLocked(lastDelay time.Duration) {
	g.mu.sampled = time.Now()
	from := g.mu.sampled.Sub(g.made)
	if lastDelay < paceDelay {
		from += sampleInterval + paceDelay
	}
	g.paceFrom.Store(int64(from))
	g.mu.timer.Reset(sampleInterval)
}

// sample adapts the limit, and schedules the next sample unless the gate has been idle.
func (g *Gate) sample() {
	// The scheduler's delay is how late the timer is, and how long a goroutine then waits in the global run queue, as
	// one does that the network has woken.
	runtime.Gosched()
	now := time.Now()
	g.mu.Lock()
	defer g.mu.Unlock()
	if now.Sub(g.mu.rotated) >= slotLease {
		g.expireSlotsLocked(now)
	}
	g.dropAbandonedLocked(now)
	s := sample{
		took: now.Sub(g.mu.sampled), running: g.running(), completed: time.Duration(g.completed.Swap(0)),
		waiting: g.mu.waited || g.mu.queue.waiters > 0, givingUp: g.mu.shedding.recent(now), logDelay: time.Duration(g.logDelay.Swap(0)),
	}
	paced := g.pacer.oldest(now)
	s.schedulerDelay = max(s.took-sampleInterval, paced, time.Duration(g.long.waited.Swap(0)))
	s.waiting = s.waiting || paced > 0
	s.open = g.arrived.Load() > minGrowth+2*g.returned.Load()
	g.watchBacklogLocked(now)
	g.mu.limiter.add(s)
	g.mu.waited, g.mu.gaveUp = false, 0
	g.dispatchLocked(now)
	if g.mu.idleSamples++; g.requests.Swap(0) > 0 || s.running >= sampleFrom || g.mu.limiter.limit > 0 {
		g.mu.idleSamples = 0
	}
	if g.mu.idleSamples < windowSamples {
		g.scheduleSampleLocked(s.schedulerDelay)
	} else {
		g.mu.timer = nil
		g.paceFrom.Store(0)
	}
	g.setThresholdLocked()
}

// watchBacklogLocked samples the queue. Only the connections that call PaceRead show whether their callers come back.
func (g *Gate) watchBacklogLocked(now time.Time) {
	if !g.mu.shedding.growth.due(now) {
		return
	}
	b := backlogSample{waiting: g.mu.queue.impatient, completed: g.mu.limiter.completedIn(growthPeriod)}
	if b.waiting > 0 { // otherwise the paced connections may bring only exempt requests
		b.waiting += g.pacer.waiting()
	}
	arrived, returned := g.arrived.Swap(0), g.returned.Swap(0)
	b.open = arrived > b.completed && returned*4 < b.completed
	g.mu.shedding.addBacklog(b, neverSurge, now)
}

// dropAbandonedLocked removes the oldest waiters of each flow if their callers have given up. It does not wait for their
// turn, which may not come while newer ones go first.
func (g *Gate) dropAbandonedLocked(now time.Time) {
	q := &g.mu.queue
	for _, f := range slices.Clone(q.active) {
		for f.waiting > 0 && f.oldest().gaveUp != nil && !f.key.patient {
			w := f.oldest()
			at := w.gaveUp()
			if at.IsZero() {
				break
			}
			q.refuse(w)
			g.countGiveUpLocked(at, now)
		}
	}
}

// expireSlotsLocked stops counting the slots of the period before the current one. While callers give up, it waits as
// long as a tenth of those are released in each period: they are a backlog, and new requests would only queue behind it.
func (g *Gate) expireSlotsLocked(now time.Time) {
	if left := g.previous.Load().Load(); left == 0 || left*10 > g.mu.previousSlots*9 || !g.mu.shedding.recent(now) {
		g.previous.Store(g.current.Swap(new(atomic.Int64)))
	}
	g.mu.rotated, g.mu.previousSlots = now, g.previous.Load().Load()
}
