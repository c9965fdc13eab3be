package overview

import (
	"cmp"
	"slices"

	"github.com/spacegrid/spacegrid/internal/entry/jobstate"
)

// MaxSchedules limits the schedules that a sample has for one group.
const MaxSchedules = 500

// Queue is a space with a limit on attempts.
type Queue struct {
	Name string `json:"name"`
	Jobs
}

// Jobs counts the jobs of a queue by state.
type Jobs struct {
	Ready   int `json:"ready"`
	Running int `json:"running"`
	Waiting int `json:"waiting"` // snoozed, rescheduled, backing off, or not yet in the tables
	Dead    int `json:"dead"`
	// OldestSeconds is a lower bound on how long the first ready job of some partition has been ready.
	OldestSeconds float64 `json:"oldest_seconds"`
	// Failure is that of a recent dead job.
	Failure *jobstate.Failure `json:"failure,omitempty"`
	// Timers says that the jobs are timers, which are never claimed. Ready is then a lower bound.
	Timers bool `json:"timers,omitempty"`
	// Unstored is the job that has waited longest for the tables, of those that were examined, or nil.
	Unstored *UnstoredJob `json:"unstored,omitempty"`
}

// UnstoredJob is a job that waits until its transaction is in the tables of a reader.
type UnstoredJob struct {
	Reader  string  `json:"reader"`
	Seconds float64 `json:"seconds"`
}

// Plus returns the jobs of two sets of partitions.
func (j Jobs) Plus(o Jobs) Jobs {
	if j.Failure == nil || o.Failure != nil && o.Failure.Last.After(j.Failure.Last) {
		j.Failure = o.Failure
	}
	if j.Unstored == nil || o.Unstored != nil && o.Unstored.Seconds > j.Unstored.Seconds {
		j.Unstored = o.Unstored
	}
	return Jobs{
		j.Ready + o.Ready, j.Running + o.Running, j.Waiting + o.Waiting, j.Dead + o.Dead, max(j.OldestSeconds, o.OldestSeconds), j.Failure, j.Timers || o.Timers, j.Unstored,
	}
}

// sumJobs fills in the queues and schedules from the content of all groups.
func (v *View) sumJobs(content map[int]*Content) {
	queues := map[string]Jobs{}
	for _, c := range content {
		if c == nil {
			continue
		}
		for name, jobs := range c.Queues {
			queues[name] = queues[name].Plus(jobs)
		}
		v.Schedules = append(v.Schedules, c.Schedules...)
	}
	for name, jobs := range queues {
		v.Queues = append(v.Queues, Queue{name, jobs})
	}
	slices.SortFunc(v.Queues, func(a, b Queue) int { return cmp.Compare(a.Name, b.Name) })
	slices.SortFunc(v.Schedules, func(a, b jobstate.Schedule) int {
		return cmp.Or(cmp.Compare(a.Unit, b.Unit), cmp.Compare(a.Name, b.Name))
	})
}
