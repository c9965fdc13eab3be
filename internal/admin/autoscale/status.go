package autoscale

import (
	"math"
	"slices"
	"time"
)

// Limits on what a provisioner keeps in the grid.
const (
	MaxDecisions = 50
	maxPoints    = 200
)

// Heartbeat is how often a provisioner writes its [Status] at least, and how far points are apart.
const Heartbeat = 3 * time.Second

// awayTime is the age of a status at which its provisioner counts as gone.
const awayTime = 10 * time.Second

// The names of the alarms about units.
const (
	AlarmFailing     = "unit-failing"
	AlarmIneffective = "scaling-ineffective"
	AlarmNoSignal    = "unit-no-signal"
	AlarmOutdated    = "unit-outdated"
	AlarmAway        = "provisioner-away"
)

// Status is what the provisioner of a unit last published.
type Status struct {
	Unit      string     `json:"unit"`
	At        time.Time  `json:"at"`
	Host      string     `json:"host"`
	PID       int        `json:"pid"`
	Stopped   bool       `json:"stopped,omitempty"` // it was told to stop, and has stopped its workers
	Want      int        `json:"want"`              // instances
	Version   string     `json:"version"`
	Processes []Process  `json:"processes"`
	Decisions []Decision `json:"decisions"` // the last MaxDecisions, oldest first
	Alarms    []Alarm    `json:"alarms"`
	Update    Update     `json:"update,omitzero"` // the last one
	// CanRestart says that the provisioner knows Request.Restart. One of release 0.5 would take that for an update.
	CanRestart bool `json:"can_restart,omitempty"`
}

// Alarm is a fault that a provisioner has found.
type Alarm struct {
	Name string `json:"name"`
	Says string `json:"says"`
}

// Away reports whether the provisioner has gone silent without having been stopped.
func (s *Status) Away(now time.Time) bool { return !s.Stopped && now.Sub(s.At) >= awayTime }

// Record adds a decision, and drops the oldest beyond MaxDecisions.
func (s *Status) Record(d Decision) { s.Decisions = appendBounded(s.Decisions, MaxDecisions, d) }

// Request asks a provisioner to change the version. It names no program: the provisioner reads its
// own file again.
type Request struct {
	ID           string `json:"id"`
	Rollback     bool   `json:"rollback,omitempty"`
	MembersFirst bool   `json:"members_first,omitempty"`
	Restart      bool   `json:"restart,omitempty"` // replace the processes, but keep the version
}

// Point is the load of a unit at one time, for plots.
type Point struct {
	At          int64   `json:"at"` // milliseconds since 1970
	Concurrency float64 `json:"concurrency"`
	Completed   float64 `json:"completed"`
	CPU         float64 `json:"cpu"`
	Jobs        int     `json:"jobs"`
	Instances   int     `json:"instances"`
	Need        int     `json:"need"`
}

// History is the last 200 points of a unit, oldest first.
type History []Point

// Add returns the history with a new point. While the load stays the same, only the time of the
// last point advances and changed is false, so that an idle unit causes no writes.
func (h History) Add(l Load, need int, now time.Time) (_ History, changed bool) {
	round := func(x float64) float64 { return math.Round(x*10) / 10 }
	p := Point{now.UnixMilli(), round(l.Concurrency()), round(l.Completed), round(l.CPU), l.Jobs, l.Instances, need}
	same := func(q Point) bool {
		q.At = p.At
		return q == p
	}
	if n := len(h); n >= 2 && same(h[n-1]) && same(h[n-2]) {
		return append(slices.Clone(h[:n-1]), p), false
	}
	return appendBounded(h, maxPoints, p), true
}

func appendBounded[S ~[]T, T any](list S, limit int, item T) S {
	return append(slices.Clone(list[max(len(list)+1-limit, 0):]), item)
}
