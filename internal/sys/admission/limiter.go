package admission

import "time"

const (
	// sampleInterval is how often the limit is adapted, and windowSamples the number of samples that it considers.
	sampleInterval = 25 * time.Millisecond
	windowSamples  = 12
	// targetLatency is the mean time in a slot while a resource is saturated. Group commit needs concurrency, so it is
	// far above the latency of an idle member, and yet well below what callers wait.
	targetLatency = 125 * time.Millisecond
	// sheddingLatency is the target while callers give up, and no resource is known to be saturated. It is higher,
	// because the latency may be that of the network or of a handler, which a lower limit would not reduce.
	sheddingLatency = 200 * time.Millisecond
	// fullRequest is the latency from which a request counts in full towards the throughput. Quicker ones have not
	// queued for the saturated resource, and many quick reads would otherwise hide how slow the writes are.
	fullRequest = targetLatency / 4
	// minLimit is the lowest limit, in slots, and minLimitGivingUp the one while callers give up.
	minLimit         = 16
	minLimitGivingUp = 4
	// The limit stays at minLimit even then, up to floorLatency. While refusals keep the processors busy, a request is
	// slow however few run, and a lower limit would only lose the batches.
	floorLatency = 2 * targetLatency
	// longDelay is the scheduler's delay that sets a limit even if few requests run at once. Requests that never block
	// wait before the gate, in the scheduler.
	longDelay = 50 * time.Millisecond
	// A delay shows that its resource is saturated if it is above minDelay and above 1/delayShare of the latency. A
	// request passes the scheduler and the log several times.
	minDelay   = 2 * time.Millisecond
	delayShare = 25
	// Until a resource is saturated, a burst may take firstCeiling slots at once, and then more with each sample, as in
	// TCP's slow start. Otherwise it could fill the scheduler before the first sample is taken.
	firstCeiling = 8 * minLimit
	// calmSamples is for how many samples nobody must have waited before the limit is lifted.
	calmSamples = 40
)

// Resource is what limits a member's throughput.
type Resource string

// The resources.
const (
	CPU Resource = "cpu" // goroutines wait for a processor
	Log Resource = "log" // commands wait for room in a log entry: the disk or the network
	// Latency means that callers give up for another reason, such as a hot key, a slow handler or another member.
	Latency Resource = "latency"
)

// sample is what a gate has measured in one interval.
type sample struct {
	took    time.Duration
	running int64 // slots
	// completed sums the times for which the slots that were released had been held, each up to fullRequest.
	completed         time.Duration
	waiting, givingUp bool
	open              bool // most requests have come over connections that had not just been answered
	schedulerDelay    time.Duration
	logDelay          time.Duration
}

// limiter computes the concurrency limit from samples. By Little's law, throughput times the target latency is the
// concurrency that a saturated resource serves within that latency. High latency alone sets no limit, since a slow
// handler or a long round trip needs more concurrency and not less. The zero value has no limit.
type limiter struct {
	limit   int64 // in slots; 0: none
	ceiling int64 // applies while there is no limit
	// resource is why there is a limit. A working limit hides the saturation, so a measured resource stays until the
	// limit has been lifted.
	resource Resource

	window [windowSamples]sample
	count  int // of all samples
	calm   int // consecutive samples without a waiter
}

// slots returns how many slots may be in use.
func (l *limiter) slots() int64 {
	if l.limit > 0 {
		return l.limit
	}
	return max(l.ceiling, firstCeiling)
}

// add adapts the limit to one more sample.
func (l *limiter) add(s sample) {
	l.window[l.count%windowSamples] = s
	if l.limit == 0 && s.waiting {
		l.raiseCeiling(&s)
	}
	if l.count++; l.count < 2 {
		return
	}
	resource, target := l.saturated(&s)
	ideal := max(minLimit, l.completedIn(target))
	if s.givingUp {
		ideal = max(minLimitGivingUp, l.completedIn(target), min(minLimit, l.completedIn(floorLatency)))
	}
	switch {
	case l.limit == 0:
		if resource != "" && (s.running > ideal*3/2 || min(s.schedulerDelay, l.before().schedulerDelay) > longDelay) {
			l.limit, l.resource, l.calm = max(ideal, s.running/2), resource, 0
		}
		return
	case resource != "":
		// Small steps, so that one pause of the disk or the garbage collector does not take the limit to its minimum.
		if l.limit = min(max(ideal, l.limit*7/8), l.limit*9/8+1); resource != Latency {
			l.resource = resource
		}
	case s.waiting:
		l.limit += l.limit / 4
	}
	if l.calm++; s.waiting {
		l.calm = 0
	}
	if l.calm >= calmSamples {
		l.limit, l.ceiling = 0, l.limit
	}
}

// raiseCeiling takes a step of the slow start. It is smaller for what may be a surge, whose requests must gather in the
// queue, where they can still be refused.
func (l *limiter) raiseCeiling(s *sample) {
	switch idle := s.schedulerDelay < minDelay; {
	case idle && !s.open:
		l.ceiling = l.slots() * 15 / 4
	case idle || !s.open:
		l.ceiling = l.slots() * 5 / 4
	}
}

// before returns the sample before the latest.
func (l *limiter) before() *sample { return &l.window[(l.count-2)%windowSamples] }

// saturated returns the resource that requests queue for, if any, and the latency to aim at.
func (l *limiter) saturated(latest *sample) (Resource, time.Duration) {
	var scheduler, log time.Duration
	for i := range l.window {
		scheduler, log = scheduler+l.window[i].schedulerDelay, log+l.window[i].logDelay
	}
	latency := slotLease
	if inLease := l.completedIn(slotLease); inLease > latest.running {
		latency = slotLease * time.Duration(latest.running) / time.Duration(inLease)
	}
	switch most := max(minDelay, latency/delayShare) * time.Duration(min(l.count, windowSamples)); {
	case log > max(most, scheduler):
		return Log, targetLatency
	case scheduler > most:
		return CPU, targetLatency
	case latest.givingUp:
		return Latency, sheddingLatency
	}
	return "", 0
}

// completedIn returns the slots that are released in d, at the throughput of the window.
func (l *limiter) completedIn(d time.Duration) int64 {
	var completed, took time.Duration
	for i := range l.window {
		completed, took = completed+l.window[i].completed, took+l.window[i].took
	}
	return int64(float64(completed) / float64(fullRequest) * float64(d) / float64(max(took, sampleInterval)))
}
