// Package pace lets bulk work give way to requests.
//
// Go's scheduler lets a goroutine run for ten milliseconds, and does not look at the network while
// every processor is busy. The replicas of a group write their snapshots, hash their partitions
// and fill their stores at the same moment, so no majority is free meanwhile. A [Job] therefore
// rests between short stints.
//
// A fixed rest is too long for a machine with processors to spare, and too short for one without:
// there the jobs of a process together get a share that shrinks as the machine fills. See [Heed].
package pace

import "time"

const (
	// timeSlice is how long a job works before it rests.
	timeSlice = time.Millisecond
	// maxTimeSlice is the most that one stint counts: a longer one was mostly spent waiting.
	maxTimeSlice = 5 * time.Millisecond
	// throttleFactor is how many times as long as its stint a job of Begin rests at least.
	throttleFactor = 4
)

// Job is one piece of bulk work, done by one goroutine at a time. Its zero value never rests.
type Job struct {
	monitor *cpuMonitor // nil: nobody looks at it
	factor  int         // how many times its stint it rests on any machine
	hurry   func() bool
	budget  time.Duration
	worked  time.Duration
	since   time.Time
}

// Begin returns a job that rests for at most patience in all. After that it goes at full speed,
// so whoever waits for it waits that much longer at worst.
func Begin(budget time.Duration) Job {
	return Job{monitor: activeMonitor.Load(), factor: throttleFactor, budget: budget, since: time.Now()}
}

// Spare is Begin for a job that rests only while the machine is crowded, and so never without
// [Heed]. hurry is asked before each rest, and cancels it; it may be nil.
func Spare(budget time.Duration, hurry func() bool) Job {
	m := activeMonitor.Load()
	if m == nil {
		return Job{}
	}
	return Job{monitor: m, hurry: hurry, budget: budget, since: time.Now()}
}

// HasBudget reports whether the job may still rest.
func (j *Job) HasBudget() bool { return j.budget > 0 }

// Resume says that the time since the last Step was not the job's.
func (j *Job) Resume() { j.since = time.Now() }

// Step is called between two pieces of the work, and sleeps if a stint is over: for a quarter of
// a second at most.
func (j *Job) Step() {
	if delay := j.Due(); delay > 0 {
		j.Throttle(delay)
	}
}

// Due is the first half of Step, for those who have something to give up before they rest. It
// returns what to pass to Rest, or 0.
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

// Throttle is the second half of Step.
func (j *Job) Throttle(d time.Duration) {
	time.Sleep(d)
	now := time.Now()
	j.budget, j.since = j.budget-now.Sub(j.since), now
}
