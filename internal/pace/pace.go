// Package pace lets bulk work give way to requests.
//
// Go's scheduler lets a goroutine run for ten milliseconds, and does not look at the network while
// every processor is busy. The replicas of a group write their snapshots, hash their partitions
// and fill their stores at the same moment, so no majority is free meanwhile. A [Job] therefore
// rests between short stints.
package pace

import "time"

const (
	// stint is how long a job works before it rests.
	stint = time.Millisecond
	// restShare is how many times as long it rests then.
	restShare = 4
	// maxRest bounds one rest: a long stint was mostly spent waiting for something else.
	maxRest = 20 * time.Millisecond
)

// Job is one piece of bulk work, done by one goroutine at a time. Its zero value never rests.
type Job struct {
	patience time.Duration
	worked   time.Duration
	since    time.Time
}

// Begin returns a job that rests for at most patience in all. After that it goes at full speed,
// so whoever waits for it waits that much longer at worst.
func Begin(patience time.Duration) Job { return Job{patience: patience, since: time.Now()} }

// Resume says that the time since the last Step was not the job's.
func (j *Job) Resume() { j.since = time.Now() }

// Step is called between two pieces of the work, and sleeps if a stint is over.
func (j *Job) Step() {
	if j.patience <= 0 {
		return
	}
	now := time.Now()
	j.worked, j.since = j.worked+now.Sub(j.since), now
	if j.worked < stint {
		return
	}
	time.Sleep(min(restShare*j.worked, maxRest, j.patience))
	j.worked, j.since = 0, time.Now()
	j.patience -= j.since.Sub(now)
}
