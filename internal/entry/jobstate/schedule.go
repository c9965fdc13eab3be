package jobstate

import (
	"strings"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
)

// TaskSpace has an entry for each schedule and watch.
const TaskSpace = "spacegrid.tasks"

// The fields of a schedule's entry that are set by mutations. Package processingunit declares them all.
const (
	ScheduleField  = "schedule"
	NextField      = "next"
	RequestedField = "requested"
)

const scheduleInfix = "/every/"

// ScheduleKey returns the key of a schedule's entry in TaskSpace.
func ScheduleKey(unit, name string) string { return unit + scheduleInfix + name }

// Schedule is the state of a schedule. Its text and Next are missing until a worker of this release
// has seen it.
type Schedule struct {
	Unit     string    `json:"unit"`
	Name     string    `json:"name"`
	Schedule string    `json:"schedule,omitempty"`
	Last     time.Time `json:"last_run,omitzero"` // when a run last succeeded
	Next     time.Time `json:"next_run,omitzero"` // in the past while that run has not succeeded
	// Running is also true for the moment in which a worker checks whether a run is due.
	Running  bool     `json:"running"`
	Attempts int      `json:"attempts"`          // failed attempts of the current run
	Failure  *Failure `json:"failure,omitempty"` // the last one, even if a run has succeeded since
}

// ScheduleOf decodes an entry of TaskSpace, and reports whether it belongs to a schedule.
func ScheduleOf(e *space.Entry, state space.JobState) (Schedule, bool) {
	unit, name, ok := strings.Cut(string(e.Key), scheduleInfix)
	if !ok {
		return Schedule{}, false
	}
	return Schedule{
		Unit: unit, Name: name, Schedule: shorten(field[string](e.Value, ScheduleField)),
		Last: timeField(e.Value, "ran"), Next: timeField(e.Value, NextField),
		Running: state == space.JobRunning, Attempts: e.Attempts, Failure: FailureOf(e.Value),
	}, true
}
