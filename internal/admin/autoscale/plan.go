package autoscale

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

const (
	maxStarting = 4 // workers that start at the same time

	firstRestartDelay = 250 * time.Millisecond
	maxRestartDelay   = 30 * time.Second
	stableTime        = 10 * time.Second // with everything ready, after which failures are forgotten
)

// State is the lifecycle state of a [Process].
type State string

// The states of a process. One that was ready and no longer is counts as Starting again.
const (
	Starting State = "starting"
	Ready    State = "ready"
	Stopping State = "stopping"
)

// Process is a worker or a member that a provisioner manages.
type Process struct {
	Name    string    `json:"name"`
	PID     int       `json:"pid,omitempty"` // 0 if another provisioner has started it elsewhere
	Member  bool      `json:"member"`
	Version string    `json:"version"`
	State   State     `json:"state"`
	Started time.Time `json:"started"`
	Calls   Calls     `json:"-"` // since its start
	// Functions has those calls by the kind and name of each function. It is never modified.
	Functions map[string]Calls `json:"-"`
	// Why says what keeps it from being ready, if that is known.
	Why string `json:"why,omitempty"`
	// Restart marks a process that is to be replaced although it has the right version.
	Restart bool `json:"restart,omitempty"`
}

// Runs reports whether the process has a version, and is not to be restarted.
func (p Process) Runs(version string) bool { return p.Version == version && !p.Restart }

// Role names the process, as in "member m1".
func (p Process) Role() string {
	if p.Member {
		return "member " + p.Name
	}
	return "worker " + p.Name
}

// Goal is what the processes of a unit should become.
type Goal struct {
	Workers       int
	WorkerVersion string
	MemberVersion string
	Canary        string // if set, one more worker runs this version
	// OnTrial says that MemberVersion has yet to prove itself: no member stops while one that has it is not ready.
	OnTrial bool
	// MembersNow says that the members need not wait for the workers to be replaced.
	MembersNow bool
}

// Actions are the next steps towards a [Goal].
type Actions struct {
	Start []string // a version for each worker to start
	Stop  []string // names; a member that is stopped is then started with Goal.MemberVersion
}

// Plan returns the actions that bring processes closer to a goal. It is level-triggered: call it
// again with the new state of the processes, until it returns nothing.
//
// Workers of other versions are replaced a quarter at a time, and one stops only when its
// replacement is ready. Members are replaced after the workers (but see Goal.MembersNow), one at a time, and only if
// membersReady says that every member of the grid serves its raft groups: see nextMember.
func Plan(goal Goal, processes []Process, membersReady bool) (a Actions) {
	var current, outdated, members []Process
	canary, starting, usable := false, 0, 0
	for _, p := range processes {
		switch {
		case p.Member:
			members = append(members, p)
			continue
		case p.State == Stopping:
			continue
		case p.Version == goal.Canary && goal.Canary != "" && !canary:
			canary = true
		case p.Runs(goal.WorkerVersion):
			current = append(current, p)
		default:
			if outdated = append(outdated, p); p.State == Ready || p.Restart {
				usable++
			}
		}
		if p.State == Starting && !p.Restart {
			starting++
		}
	}
	if goal.Canary != "" && !canary {
		a.Start = append(a.Start, goal.Canary)
	}
	surge := (goal.Workers + 3) / 4
	missing := goal.Workers - len(current)
	for range min(missing, missing+surge-len(outdated), maxStarting-starting-len(a.Start)) {
		a.Start = append(a.Start, goal.WorkerVersion)
	}
	a.Stop = firstToStop(current, -missing)
	// The outdated workers that are ready fill the gap that the current ones still leave. In a restart the others do too:
	// they may recover, while their replacements may fail to start.
	keep := min(max(goal.Workers-countReady(current), 0), usable)
	a.Stop = append(a.Stop, firstToStop(outdated, len(outdated)-keep)...)

	if name := nextMember(goal, members, membersReady && (goal.MembersNow || len(outdated) == 0)); name != "" {
		a.Stop = append(a.Stop, name)
	}
	return a
}

// nextMember returns the outdated member that may stop now, or "". A member whose unit is ready stops only if all are.
// One whose unit is not ready goes first, and needs only healthy raft groups, since a restart may be what repairs it.
func nextMember(goal Goal, members []Process, healthy bool) string {
	unready := len(members) - countReady(members)
	busy := slices.ContainsFunc(members, func(m Process) bool {
		return m.State == Stopping || goal.OnTrial && m.State == Starting && m.Runs(goal.MemberVersion)
	})
	for _, m := range members {
		switch {
		case m.Runs(goal.MemberVersion):
		case healthy && unready == 0:
			return m.Name
		// The only member that is not ready may always stop, or a broken version could not be rolled back.
		case m.State == Starting && (unready == 1 || healthy && !busy):
			return m.Name
		}
	}
	return ""
}

// Awaited says what keeps processes from a goal, to follow the words "waiting for". It returns "" if nothing does.
// unhealthy says why a member does not serve its raft groups, and is empty if all do.
func Awaited(goal Goal, processes []Process, unhealthy string) string {
	wanted := func(p Process) bool {
		if p.Member {
			return p.Runs(goal.MemberVersion)
		}
		return p.Runs(goal.WorkerVersion) || p.Version == goal.Canary
	}
	toBecomeReady := func(p Process) string {
		if p.Why != "" {
			return p.Role() + " to become ready (" + p.Why + ")"
		}
		return p.Role() + " to become ready"
	}
	if i := slices.IndexFunc(processes, func(p Process) bool { return !p.Member && p.State == Starting && wanted(p) }); i >= 0 {
		return toBecomeReady(processes[i])
	}
	if goal.Canary != "" {
		return fmt.Sprintf("%d calls or jobs on the new worker, or for %v", canaryCalls, canaryTime)
	}
	if i := slices.IndexFunc(processes, func(p Process) bool { return p.State == Stopping }); i >= 0 {
		return processes[i].Role() + " to stop"
	}
	if i := slices.IndexFunc(processes, func(p Process) bool { return p.State == Starting && wanted(p) }); i >= 0 {
		return toBecomeReady(processes[i])
	}
	if unhealthy != "" {
		return "all members to serve their raft groups (" + unhealthy + ")"
	}
	if i := slices.IndexFunc(processes, func(p Process) bool { return !wanted(p) }); i >= 0 {
		return processes[i].Role() + " to be replaced"
	}
	return ""
}

func countReady(processes []Process) (n int) {
	for _, p := range processes {
		if p.State == Ready {
			n++
		}
	}
	return n
}

// firstToStop returns the names of n workers: those that are not ready, then the youngest.
func firstToStop(workers []Process, n int) (names []string) {
	rank := map[State]int{Starting: 0, Ready: 1}
	slices.SortStableFunc(workers, func(a, b Process) int {
		return cmp.Or(rank[a.State]-rank[b.State], b.Started.Compare(a.Started))
	})
	for _, p := range workers[:max(n, 0)] {
		names = append(names, p.Name)
	}
	return names
}

// Backoff delays restarts exponentially, from 250 ms to 30 s. The zero value allows a start.
type Backoff struct {
	Failures int    // in a row
	Cause    string // of the last one

	until     time.Time
	lastUnfit time.Time
}

// Fail records a failure. Processes that fail while a restart is already delayed count as one.
func (b *Backoff) Fail(cause string, now time.Time) {
	b.Cause, b.lastUnfit = cause, now
	if b.Allows(now) {
		b.until = now.Add(min(firstRestartDelay<<min(b.Failures, 10), maxRestartDelay))
		b.Failures++
	}
}

// Allows reports whether a process may be started.
func (b *Backoff) Allows(now time.Time) bool { return !now.Before(b.until) }

// Observe forgets the failures once all processes have been ready for ten seconds.
func (b *Backoff) Observe(allReady bool, now time.Time) {
	if !allReady {
		b.lastUnfit = now
	} else if now.Sub(b.lastUnfit) >= stableTime {
		*b = Backoff{}
	}
}
