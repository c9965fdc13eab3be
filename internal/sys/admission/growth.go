package admission

import "time"

const (
	// A backlog grows if it reaches a new peak, by at least minGrowth, in successive periods. Growth has lasted after
	// lastingPeriods of them.
	growthPeriod   = 70 * time.Millisecond
	minGrowth      = 8
	lastingPeriods = 3
	// The newest request goes first for lifoTime after the backlog has grown steeply, by half of what completes.
	lifoTime = 3 * growthPeriod
	// maxOvertaken is for how long newer requests may overtake one, or half of its patience if that is less.
	maxOvertaken = 750 * time.Millisecond
)

// growth watches the trend of a backlog, for adaptive LIFO. In the first moments of a surge nothing may be refused,
// since it could be a closed loop that starts. A FIFO queue would then serve each request just too late. With the newest
// first the work is of use, and the oldest callers show by leaving that they do not wait. A closed loop stops growing,
// and is served in order again. The zero value has seen no backlog.
type growth struct {
	measured    time.Time
	peak        int64
	periods     int       // successive ones with growth
	openPeriods int       // successive ones with steep growth in an open loop
	steep       time.Time // when it last grew steeply
}

// backlogSample is the state of a queue.
type backlogSample struct {
	waiting   int64
	completed int64 // in a growthPeriod
	// open says that callers which were answered have not come back, as those of a closed loop would.
	open bool
}

// due reports whether a period is over.
func (g *growth) due(now time.Time) bool { return now.Sub(g.measured) >= growthPeriod }

// add ends a period.
func (g *growth) add(s backlogSample, now time.Time) {
	g.periods++
	if s.waiting < g.peak+minGrowth {
		g.periods = 0
	}
	steep := g.periods > 0 && s.waiting >= g.peak+s.completed/2
	if steep && g.periods > 1 {
		g.steep = now
	}
	g.openPeriods++
	if !steep || !s.open {
		g.openPeriods = 0
	}
	g.measured = now
	if s.waiting > g.peak || s.waiting < g.peak/2 {
		g.peak = s.waiting
	}
}

// overtakes reports whether the newest request goes before the oldest, which must not be overtaken after some time.
func (g *growth) overtakes(until, now time.Time) bool {
	return now.Sub(g.steep) < lifoTime && now.Before(until)
}

// overtakenUntil returns until when a request may be overtaken that begins to wait now.
func overtakenUntil(patience time.Duration, now time.Time) time.Time {
	return now.Add(min(patience/2, maxOvertaken))
}
