package autoscale

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"
)

const (
	canaryCalls = 200
	canaryTime  = 30 * time.Second
	// maxExcess is how far the new version's share of failed calls may be above the old one's.
	maxExcess = 0.02
)

// Calls counts calls and jobs. Refusals are not failures.
type Calls struct {
	Total, Failed uint64
}

func (c Calls) failedShare() float64 { return float64(c.Failed) / float64(max(c.Total, 1)) }

// UpdateState says how far an [Update] is.
type UpdateState string

// The states of an update.
const (
	UpdateRunning    UpdateState = "running"
	UpdateDone       UpdateState = "done"
	UpdateRolledBack UpdateState = "rolled-back"
	UpdateRefused    UpdateState = "refused" // no process was touched
	// UpdateIncomplete means that the provisioner's own processes have the version, but other instances do not. It
	// becomes UpdateDone once they have.
	UpdateIncomplete UpdateState = "incomplete"
	UpdateFailed     UpdateState = "failed" // a restart that has not replaced every instance
)

// Update is the progress or the outcome of a change of version.
type Update struct {
	Request string      `json:"request"` // the ID of its Request
	State   UpdateState `json:"state"`
	From    string      `json:"from"`
	To      string      `json:"to,omitempty"`
	Detail  string      `json:"detail"`
	// Waits says what the provisioner is waiting for. It may be set in any state but UpdateRefused: the processes take
	// time to follow an outcome.
	Waits string `json:"waits,omitempty"`
	// Warning says what could not be checked before the update began.
	Warning string `json:"warning,omitempty"`
}

// phase is a step of a rollout. Its text is the Detail of a running update.
type phase string

const (
	phaseCanary  phase = "trying one new worker"
	phaseWorkers phase = "replacing the workers"
	phaseMembers phase = "restarting the members"
)

// Rollout is the state machine of an update. It starts and stops nothing itself: it sets the
// [Goal] for [Plan]. To roll back, the caller returns to the goal that it had before.
type Rollout struct {
	Update
	// Patience is how long the rollout may go without a further ready process or phase. Zero is no limit.
	Patience time.Duration

	restart    bool
	progress   int // the most ready processes of the new version in this phase
	progressAt time.Time

	phases           []phase // the current one and those to come
	canarySince      time.Time
	seen             map[string]Calls // each process's counts at the last call of Advance
	oldCalls, trials Calls            // of the old and the new version, while both were ready
	functions        functionTrials
	replacedAt       time.Time // when the last phase had replaced all its processes
}

// NewRollout begins to replace one version by another. A rollback has no canary. Nor has a restart, for which
// the caller sets Process.Restart, and passes one version twice.
func NewRollout(r Request, from, to string) *Rollout {
	phases := []phase{phaseCanary, phaseWorkers, phaseMembers}
	switch {
	case r.Rollback, r.Restart:
		phases = phases[1:]
	case r.MembersFirst:
		phases = []phase{phaseMembers, phaseCanary, phaseWorkers}
	}
	return &Rollout{Update: Update{Request: r.ID, State: UpdateRunning, From: from, To: to, Detail: string(phases[0])}, phases: phases, restart: r.Restart}
}

// Goal returns the goal of the current phase, for a number of workers.
func (r *Rollout) Goal(workers int) Goal {
	version := func(p phase) string {
		if slices.Index(r.phases, p) > 0 {
			return r.From
		}
		return r.To
	}
	g := Goal{Workers: workers, WorkerVersion: version(phaseWorkers), MemberVersion: version(phaseMembers), OnTrial: true}
	if r.phases[0] == phaseCanary {
		g.Canary = r.To
	}
	return g
}

// UndoesMembersFirst reports whether the rollout has been rolled back while it was restarting the members, as its last
// phase. They should then return first: their methods are what has failed, and the new workers have run beside old members.
func (r *Rollout) UndoesMembersFirst() bool {
	return r.State == UpdateRolledBack && slices.Equal(r.phases, []phase{phaseMembers})
}

// Fail ends the rollout as rolled back, or a restart as failed.
func (r *Rollout) Fail(cause string) {
	if r.State, r.Detail = UpdateRolledBack, cause; r.restart {
		r.State = UpdateFailed
	}
}

// Advance judges the new version by the processes' counts, and moves on when a phase is complete.
// membersReady is as for [Plan]. Call it only while State is UpdateRunning.
func (r *Rollout) Advance(processes []Process, membersReady bool, now time.Time) {
	if !r.restart { // it has no old version to compare with
		r.count(processes)
		r.functions.count(processes, r.To)
	}
	updated := func(member bool) bool {
		return !slices.ContainsFunc(processes, func(p Process) bool {
			return p.Member == member && (!p.Runs(r.To) || p.State == Starting)
		})
	}
	var complete bool
	switch r.phases[0] {
	case phaseCanary:
		if !slices.ContainsFunc(processes, func(p Process) bool { return !p.Member && p.Version == r.To && p.State == Ready }) {
			r.canarySince = time.Time{}
		} else if r.canarySince.IsZero() {
			r.canarySince = now
		}
		complete = !r.canarySince.IsZero() && (r.trials.Total >= canaryCalls || now.Sub(r.canarySince) >= canaryTime)
	case phaseWorkers:
		complete = updated(false)
	case phaseMembers:
		complete = updated(true) && membersReady
	}
	complete = complete && r.observed(now)
	switch broken := r.functions.broken(complete && len(r.phases) == 1); {
	case broken != "":
		r.Fail(broken)
	case r.worse(complete):
		r.Fail(fmt.Sprintf("%d of %d calls failed on the new version (%.1f%%), and %.1f%% on the old one",
			r.trials.Failed, r.trials.Total, 100*r.trials.failedShare(), 100*r.oldCalls.failedShare()))
	case !complete && r.stalled(processes, now):
		r.Fail(fmt.Sprintf("it has waited in vain for %v for %s", r.Patience, cmp.Or(r.Waits, "the next process")))
	case !complete:
	case len(r.phases) == 1 && r.restart:
		r.State, r.Detail = UpdateDone, "every process has been replaced"
	case len(r.phases) == 1:
		r.State, r.Detail = UpdateDone, fmt.Sprintf("%d of %d calls failed on the new version meanwhile", r.trials.Failed, r.trials.Total)
	default:
		r.phases = r.phases[1:]
		r.Detail, r.progressAt = string(r.phases[0]), time.Time{}
		if r.phases[0] == phaseCanary { // the calls of members say nothing about a worker
			r.oldCalls, r.trials = Calls{}, Calls{}
		}
	}
}

// observed reports whether a phase that has replaced its processes may end. The last one waits for calls of every function,
// because methods run on the new version only once a new member leads.
func (r *Rollout) observed(now time.Time) bool {
	if len(r.phases) > 1 {
		return true
	}
	if r.replacedAt.IsZero() {
		r.replacedAt = now
	}
	return r.functions.tried() || now.Sub(r.replacedAt) >= functionTime
}

// stalled reports whether Patience has passed since the phase began, or since the new version last had more ready
// processes than before.
func (r *Rollout) stalled(processes []Process, now time.Time) bool {
	ready := 0
	for _, p := range processes {
		if p.Runs(r.To) && p.State == Ready {
			ready++
		}
	}
	if r.progressAt.IsZero() || ready > r.progress {
		r.progress, r.progressAt = ready, now
	}
	return r.Patience > 0 && now.Sub(r.progressAt) >= r.Patience
}

// count adds the calls since the last time. Those of the old version count only while the new one
// serves too, so that a fault of a dependency weighs on both alike.
func (r *Rollout) count(processes []Process) {
	serving := slices.ContainsFunc(processes, func(p Process) bool { return p.Version == r.To && p.State == Ready })
	seen := make(map[string]Calls, len(processes))
	for _, p := range processes {
		seen[p.Name] = p.Calls
		last, sum := r.seen[p.Name], &r.oldCalls
		if p.Calls.Total < last.Total || p.Calls.Failed < last.Failed { // a member has restarted
			last = Calls{}
		}
		if p.Version == r.To {
			sum = &r.trials
		} else if !serving || r.seen == nil {
			continue
		}
		sum.Total += p.Calls.Total - last.Total
		sum.Failed += p.Calls.Failed - last.Failed
	}
	r.seen = seen
}

// worse reports whether the new version fails more often than the old one. Before a phase is
// complete, calls that are missing to canaryCalls count as successes, so an early verdict is one
// that they could not reverse. Where the old version fails too, the excess must also be more than
// three standard errors, or chance alone would roll back good versions.
func (r *Rollout) worse(complete bool) bool {
	n := float64(max(r.trials.Total, 1))
	if !complete {
		n = max(n, canaryCalls)
	}
	old := r.oldCalls.failedShare()
	noise := 3 * math.Sqrt(old*(1-old)*(1/n+1/float64(max(r.oldCalls.Total, 1))))
	return float64(r.trials.Failed)/n-old > max(maxExcess, noise)
}
