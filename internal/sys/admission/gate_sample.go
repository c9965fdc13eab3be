package admission

import (
	"math"
	"runtime"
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
	s := sample{
		took: now.Sub(g.mu.sampled), running: g.running(), completed: time.Duration(g.completed.Swap(0)),
		waiting: g.mu.waited || g.mu.queue.waiters > 0, givingUp: g.mu.shedding.recent(now), logDelay: time.Duration(g.logDelay.Swap(0)),
	}
	if !g.client {
		paced := g.pacer.oldest(now)
		s.schedulerDelay = max(s.took-sampleInterval, paced, time.Duration(g.long.waited.Swap(0)))
		s.waiting = s.waiting || paced > 0
	}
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

// expireSlotsLocked stops counting the slots of the period before the current one. While callers give up, it waits as
// long as a tenth of those are released in each period: they are a backlog, and new requests would only queue behind it.
func (g *Gate) expireSlotsLocked(now time.Time) {
	if left := g.previous.Load().Load(); left == 0 || left*10 > g.mu.previousSlots*9 || !g.mu.shedding.recent(now) {
		g.previous.Store(g.current.Swap(new(atomic.Int64)))
	}
	g.mu.rotated, g.mu.previousSlots = now, g.previous.Load().Load()
}
