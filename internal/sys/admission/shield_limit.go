package admission

import "time"

const (
	// shieldPeriod is how often a shield's limit is adapted, and shieldPeriods the number of periods that it considers.
	shieldPeriod  = 50 * time.Millisecond
	shieldPeriods = 6
	// shieldQueueing is the time for which a shield lets calls queue at the members. Group commit needs some.
	shieldQueueing = 100 * time.Millisecond
	// A shield begins with firstShieldLimit, and goes below minShieldLimit only if calls fail. Many may share the members.
	firstShieldLimit = 64
	minShieldLimit   = 8
	// A period is extended until a call completes. From stallTime on it is a stall.
	stallTime = 250 * time.Millisecond
	// baselineWeight is the inverse of one call's weight in the baseline. A call counts as at most twice the baseline
	// plus baselineStep, so that the calls that a failover has held up do not inflate it.
	baselineWeight = 8
	baselineStep   = 10 * time.Millisecond
)

// shieldLimit computes the concurrency limit of a client, which sees no resource of the members, only latency. As in
// TCP Vegas, it aims at the latency without load plus some queueing, so a slow handler or a long round trip gets the
// concurrency that it needs. By Little's law, the limit is that target times the throughput. Failures reduce it
// multiplicatively. A stall, such as an election, leaves it as it is, or lowers it slowly if callers give up.
type shieldLimit struct {
	limit int64
	// baseline is the mean latency of the calls that began while fewer than minShieldLimit ran.
	baseline time.Duration
	// hold is for how long failures do not lower the limit again. They are those of calls that were sent before.
	hold time.Duration

	window [shieldPeriods]shieldSample
	count  int
	latest shieldSample // of the current period
}

type shieldSample struct {
	took              time.Duration
	completed, failed int64
}

// complete counts a call that the members have answered. light says that few others ran when it began.
func (l *shieldLimit) complete(latency time.Duration, light bool) {
	l.latest.completed++
	switch {
	case !light:
	case l.baseline == 0:
		l.baseline = min(latency, slotLease)
	default:
		l.baseline += (min(latency, 2*l.baseline+baselineStep) - l.baseline) / baselineWeight
	}
}

// fail counts a call that a member has refused, or whose caller has given up. It reports whether such calls are a
// quarter of all, since some callers always leave.
func (l *shieldLimit) fail() (many bool) {
	l.latest.failed++
	return l.latest.failed*4 > l.completedIn(shieldPeriod)
}

// adapt ends a period.
func (l *shieldLimit) adapt(took time.Duration, running int64) {
	s := l.latest
	s.took += took
	if s.completed == 0 {
		l.latest = s
		if s.failed > 0 && s.took >= stallTime+slotLease {
			l.limit, l.latest = max(minLimitGivingUp, l.limit*3/4), shieldSample{took: stallTime}
		}
		return
	}
	l.latest = (shieldSample{})
	if s.took >= stallTime { // it says nothing about the throughput
		return
	}
	l.window[l.count%shieldPeriods] = s
	l.count, l.hold = l.count+1, max(0, l.hold-s.took)
	switch ideal := l.completedIn(shieldQueueing + l.baseline*3/2); {
	case s.failed*4 > s.completed:
		if l.hold == 0 {
			l.limit, l.baseline, l.hold = max(minLimitGivingUp, min(l.limit, 2*max(ideal, running))*3/4), l.baseline*3/4, stallTime
		}
	case ideal > l.limit:
		l.limit = min(ideal, 2*l.limit)
	case running > ideal && l.limit > minShieldLimit:
		l.limit = max(ideal, l.limit*3/4, minShieldLimit)
	case l.limit < minShieldLimit:
		l.limit++
	}
}

// completedIn returns the calls that complete in d, at the throughput of the window.
func (l *shieldLimit) completedIn(d time.Duration) int64 {
	var all shieldSample
	for _, s := range l.window {
		all.took, all.completed = all.took+s.took, all.completed+s.completed
	}
	return int64(float64(all.completed) * float64(d) / float64(max(all.took, shieldPeriod)))
}
