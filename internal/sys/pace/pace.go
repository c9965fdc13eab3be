// Package pace throttles background work so that it does not delay requests.
//
// Go's scheduler lets a goroutine run for ten milliseconds, and does not poll the network while
// every processor is busy. The replicas of a group write their snapshots, hash their partitions and
// fill their stores at the same moment, so no quorum is free to respond meanwhile. A [Job]
// therefore works in short time slices and sleeps between them.
//
// A fixed delay is too long on a machine with idle processors and too short on a saturated one.
// With [MonitorCPU], the jobs of a process share a CPU allocation that shrinks as the load grows.
package pace

import "time"

const (
	// timeSlice is how long a job works before it is throttled.
	timeSlice = time.Millisecond
	// maxTimeSlice caps the work counted for one time slice: a longer one was mostly spent waiting.
	maxTimeSlice = 5 * time.Millisecond
	// throttleFactor is the minimum ratio of sleep to work for a job from Begin.
	throttleFactor = 4
)

// Job is a background task, run by one goroutine at a time. Its zero value is never throttled.
type Job struct {
	monitor *cpuMonitor // nil: CPU load is ignored
	factor  int         // minimum ratio of sleep to work, at any load
	hurry   func() bool
	budget  time.Duration
	worked  time.Duration
	since   time.Time
}

// Begin returns a job that sleeps for at most budget in total, and then runs at full speed.
// Throttling therefore delays its completion by at most budget.
func Begin(budget time.Duration) Job {
	return Job{monitor: activeMonitor.Load(), factor: throttleFactor, budget: budget, since: time.Now()}
}

// Spare is like Begin, but the job is throttled only while the CPUs are busy, and so never without
// [MonitorCPU]. hurry is called before each sleep and skips it by returning true. It may be nil.
func Spare(budget time.Duration, hurry func() bool) Job {
	m := activeMonitor.Load()
	if m == nil {
		return Job{}
	}
	return Job{monitor: m, hurry: hurry, budget: budget, since: time.Now()}
}

// HasBudget reports whether the job may still be throttled.
func (j *Job) HasBudget() bool { return j.budget > 0 }

// Resume excludes the time since the last Step from the job's work.
func (j *Job) Resume() { j.since = time.Now() }

// Step is called between two units of work. If the time slice is used up, it sleeps for at most 250
// ms.
func (j *Job) Step() {
	if delay := j.Due(); delay > 0 {
		j.Throttle(delay)
	}
}

// Due is the first half of Step, for callers that must release something before they sleep. It
// returns the delay to pass to Throttle, or 0.
func (j *Job) Due() time.Duration {
	if !j.HasBudget() {
		return 0
	}
	now := time.Now()
	j.worked, j.since = j.worked+now.Sub(j.since), now
	if j.worked < timeSlice {
		return 0
	}
	worked := min(j.worked, maxTimeSlice)
	j.worked = 0
	if j.hurry != nil && j.hurry() {
		return 0
	}
	delay := time.Duration(j.factor) * worked
	if j.monitor != nil {
		delay = max(delay, j.monitor.reserve(now, worked))
	}
	return min(delay, j.budget)
}

// Throttle is the second half of Step. It sleeps for d and charges that to the budget.
func (j *Job) Throttle(d time.Duration) {
	time.Sleep(d)
	now := time.Now()
	j.budget, j.since = j.budget-now.Sub(j.since), now
}
