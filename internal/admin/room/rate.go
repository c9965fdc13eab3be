package room

import (
	"math"
	"time"
)

// Rates are in visitors a second.
const (
	initialRate = 100
	minRate     = 1
	growth      = 1.5
	// changeEvery is the least time between two changes of the rate.
	changeEvery = 2 * time.Second
	// maxExcess is the longest queue in the grid that one step too many may cause. The slower visitors are, the smaller the steps.
	maxExcess = 3 * time.Second
	// growAnywayAfter is when the rate grows although too few of those admitted have sent a write, as on a site that is only read.
	growAnywayAfter = 30 * time.Second
)

// rate is how fast the grid is thought to take new visitors. It follows TCP's congestion control: it grows by a factor
// until a process reports congestion, and is then halved.
//
// A visitor loads the grid only after choosing a seat, which may take a minute. So, as in TCP, the rate changes once for each
// round trip: when those admitted at the present rate have begun to send writes.
type rate struct {
	PerSecond float64 `grid:"per_second"`
	// The other fields describe the last change: the room's age, the first position admitted after it, and progress.Writes.
	Since  time.Duration `grid:"since"`
	From   int64         `grid:"from"`
	Writes int64         `grid:"writes"`
}

// follow returns the rate after a step. used is the rate within the operator's limit.
func (r rate) follow(p *progress, used float64, congested bool) rate {
	lasted := p.Age - r.Since
	if lasted < changeEvery {
		return r
	}
	next := rate{PerSecond: r.PerSecond, Since: p.Age, From: p.admitted(), Writes: p.Writes}
	inUse := float64(next.From-r.From) >= r.PerSecond*lasted.Seconds()/2
	switch {
	case congested && float64(next.From-r.From) < used:
		return r // it has not been tried yet, so the queues are those of an earlier rate
	case congested:
		next.PerSecond = max(used/2, minRate)
	case inUse && used == r.PerSecond && (float64(p.Writes-r.Writes) >= r.PerSecond || lasted >= growAnywayAfter):
		next.PerSecond *= min(growth, 1+maxExcess.Seconds()/lasted.Seconds())
	case inUse && lasted < growAnywayAfter:
		return r
	}
	return next
}

// soonest returns the least time in which n more visitors can be admitted, if the rate grows as fast as it may.
func (r rate) soonest(n int64) time.Duration {
	first := r.PerSecond * growth * changeEvery.Seconds() // it may be about to grow
	periods := math.Log1p(float64(n)*(growth-1)/first) / math.Log(growth)
	return time.Duration(min(periods, float64(n)/first) * float64(changeEvery))
}
