package autoscale

import (
	"fmt"
	"slices"
	"time"
)

const (
	maxGrowth    = 4               // factor of one step up
	settleTime   = 2 * time.Second // new instances are ready for this long before the next step up
	verdictTime  = 4 * time.Second // by then the three-second means of the load cover only the new count
	requiredGain = 0.1             // in completed work, for a step up to count as helpful
	slowdown     = 1.5             // factor in the duration of calls that shows them waiting for a dependency
	holdTime     = time.Minute     // without a step up, after one was taken back
	downInterval = 5 * time.Second // between two steps down

	memberQuietTime = 30 * time.Minute // with a lower need, before a member leaves
)

// The reasons of a [Decision], besides those of a [Need].
const (
	ReasonLowLoad     Reason = "low-load"
	ReasonIneffective Reason = "ineffective" // a step up is taken back
)

// Decision is a change in the number of instances, or of members.
type Decision struct {
	At      time.Time `json:"at"`
	Members bool      `json:"members,omitempty"` // From and To count members
	From    int       `json:"from"`
	To      int       `json:"to"`
	Reason  Reason    `json:"reason"`
	Detail  string    `json:"detail"`
}

// Change returns a text such as "3 → 12 instances".
func (d Decision) Change() string {
	if d.Members {
		return fmt.Sprintf("%d → %d members", d.From, d.To)
	}
	return fmt.Sprintf("%d → %d instances", d.From, d.To)
}

// Scaler is what [Decide] remembers between calls. Begin with Count set to the instances that run.
type Scaler struct {
	Count int // instances that should run
	// Ineffective describes the last step that was taken back. It is empty again once a step has
	// helped, or the load needs no more than Count.
	Ineffective string

	peaks     []peak // sliding-window maximum of the need: times rise, needs fall
	step      stepUp
	holdUntil time.Time
	lastDown  time.Time
}

type peak struct {
	at   time.Time
	need int
}

// stepUp is a step up that awaits its verdict.
type stepUp struct {
	pending bool
	from    int
	before  Load
	readyAt time.Time // since when all instances are ready; zero if they are not
}

// Decide returns the next state, and a decision if the count changes. load is nil if there is no
// signal, and then nothing changes. Call it about once a second; it does not modify s.
//
// The count follows the need up at most fourfold, and each step is judged before the next: a slow
// dependency raises concurrency too, and would otherwise drive the count to its maximum. The count
// follows the need down only to its highest value within Declaration.DownAfter, by half at most.
func Decide(d Declaration, s Scaler, load *Load, now time.Time) (Scaler, *Decision) {
	if load == nil || s.peaks == nil {
		s.remember(s.Count, now, d.DownAfter) // an unknown load is not a low load
	}
	if load == nil {
		s.step.readyAt = time.Time{}
		return s, nil
	}
	need, limits := d.Need(*load, now), d.Limits(now)
	s.remember(need.Need, now, d.DownAfter)
	if need.Need <= s.Count && !s.step.pending {
		s.Ineffective = ""
	}
	change := func(to int, reason Reason, detail string) (Scaler, *Decision) {
		decision := &Decision{At: now, From: s.Count, To: to, Reason: reason, Detail: detail}
		if to < s.Count {
			s.lastDown = now
		}
		s.Count = to
		return s, decision
	}

	if to, reason := within(limits, s.Count, ""); to != s.Count {
		s.step = stepUp{}
		return change(to, reason, fmt.Sprintf("the limits are %d to %d", limits.Min, limits.Max))
	}
	if step := s.step; s.judgeStep(*load, now) && limits.clamp(step.from) < s.Count {
		s.holdUntil = now.Add(holdTime)
		s.Ineffective = fmt.Sprintf("more instances do not help: %d instead of %d complete %.0f calls a second at %s each",
			s.Count, step.from, load.Completed, time.Duration(load.Duration*float64(time.Second)).Round(time.Millisecond))
		return change(limits.clamp(step.from), ReasonIneffective, s.Ineffective)
	}
	switch highest := limits.clamp(s.peaks[0].need); {
	case need.Need > s.Count && !s.step.pending && !now.Before(s.holdUntil):
		s.step = stepUp{pending: true, from: s.Count, before: *load}
		return change(min(need.Need, maxGrowth*max(s.Count, 1)), need.Reason, d.explain(*load))
	case highest < s.Count && now.Sub(s.lastDown) >= downInterval:
		s.step = stepUp{}
		return change(max(highest, min((s.Count+1)/2, s.Count-1)), ReasonLowLoad, fmt.Sprintf("no more than %d needed for %v", highest, d.DownAfter))
	}
	return s, nil
}

// remember adds a need to the window, and drops those that are too old or no higher.
func (s *Scaler) remember(need int, now time.Time, window time.Duration) {
	s.peaks = slices.DeleteFunc(slices.Clone(s.peaks), func(p peak) bool { return p.need <= need || now.Sub(p.at) > window })
	s.peaks = append(s.peaks, peak{now, need})
}

// judgeStep ends the pending step once its effect is known, and reports whether it has failed.
func (s *Scaler) judgeStep(l Load, now time.Time) (failed bool) {
	switch {
	case !s.step.pending:
		return false
	case l.Instances < s.Count:
		s.step.readyAt = time.Time{}
		return false
	case s.step.readyAt.IsZero():
		s.step.readyAt = now
	}
	// Long calls show their effect only when they have had the time to complete.
	patience := verdictTime + time.Duration(2*l.Duration*float64(time.Second))
	switch ready := now.Sub(s.step.readyAt); {
	case ready < settleTime:
		return false
	case ready < patience && s.step.callsStillWait(l) && s.step.slower(l):
		return false // a dependency is likely, so one high sample of completed work must not pass for a gain
	case !s.step.callsStillWait(l), s.step.helped(l, s.Count):
		s.step, s.Ineffective = stepUp{}, ""
		return false
	case ready < patience:
		return false
	}
	s.step = stepUp{}
	return true
}

// callsStillWait reports whether calls queue in the grid, or have only moved their wait into the
// handlers. The latter happens with a fixed number of callers: the new instances take all their
// calls, which then queue at the dependency.
func (u stepUp) callsStillWait(after Load) bool {
	queued := func(l Load) bool { return l.Waiting >= 1 || l.Rejected > 0 }
	return queued(after) || queued(u.before) && u.slower(after)
}

// slower reports whether calls take much longer than before the step.
func (u stepUp) slower(after Load) bool {
	return u.before.Duration > 0 && after.Duration > slowdown*u.before.Duration
}

// helped reports whether completed work has risen by a tenth, or by half the growth of a smaller step.
func (u stepUp) helped(after Load, count int) bool {
	if u.from == 0 {
		return true
	}
	// At the start of a spike the mean of completed work lags behind what the old instances could
	// do. Little's law gives that capacity, from the calls that an instance runs while others wait.
	baseline := u.before.Completed
	if u.before.Duration > 0 {
		baseline = max(baseline, after.Running*float64(u.from)/float64(count)/u.before.Duration)
	}
	gain := min(requiredGain, float64(count-u.from)/float64(u.from)/2)
	return after.Completed > baseline*(1+gain)
}

// explain gives the figures of the signal that asks for the most instances.
func (d Declaration) explain(l Load) string {
	switch n, reason := d.demand(l); reason {
	case ReasonCPU:
		return fmt.Sprintf("processor use of %.2f needs %d at %g each", l.CPU, n, d.Target.CPU)
	case ReasonJobs:
		return fmt.Sprintf("%d jobs need %d at %g each", l.Jobs, n, d.Target.Jobs)
	default:
		return fmt.Sprintf("%.0f concurrent calls need %d at %g each", l.scalable(), n, d.Target.Concurrency)
	}
}

// MemberScaler is what [DecideMembers] remembers between calls.
type MemberScaler struct {
	quietSince time.Time // since when fewer members would do; zero if they would not
}

// DecideMembers returns the next state, and a decision to add or remove one member. load is nil if
// there is no signal. settled says that no member is away and no data is being moved.
func DecideMembers(d Declaration, s MemberScaler, load *MemberLoad, settled bool, now time.Time) (MemberScaler, *Decision) {
	if load == nil {
		return MemberScaler{}, nil
	}
	need := d.MemberNeed(*load)
	decision := &Decision{At: now, Members: true, From: load.Count, Reason: need.Reason, Detail: fmt.Sprintf("%d members are needed", need.Need)}
	switch {
	case need.Need > load.Count && settled:
		decision.To = load.Count + 1
		return MemberScaler{}, decision
	case need.Need >= load.Count:
		return MemberScaler{}, nil
	case s.quietSince.IsZero():
		s.quietSince = now
	}
	switch {
	case !settled, load.Count <= load.Copies: // the grid lets no member leave that a copy needs
		return s, nil
	case d.Members.Max > 0 && load.Count > d.Members.Max:
		decision.Reason = ReasonMax
	case now.Sub(s.quietSince) >= memberQuietTime:
		decision.Reason = ReasonLowLoad
	default:
		return s, nil
	}
	decision.To = load.Count - 1
	return MemberScaler{}, decision
}
