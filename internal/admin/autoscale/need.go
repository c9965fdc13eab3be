package autoscale

import (
	"math"
	"time"
)

// What one member should carry at most.
const (
	memberMemory  = 0.6 // share of its memory
	memberCPU     = 0.7 // share of its processors
	memberWorkers = 50
)

// Reason names what set a number of instances.
type Reason string

// The reasons of a [Need]. [Decide] has more.
const (
	ReasonConcurrency Reason = "concurrency"
	ReasonCPU         Reason = "cpu"
	ReasonJobs        Reason = "jobs"
	ReasonMin         Reason = "min" // the load alone needs fewer
	ReasonMax         Reason = "max" // the load alone needs more

	ReasonMemory  Reason = "memory"  // of members only
	ReasonWorkers Reason = "workers" // of members only
	ReasonCopies  Reason = "copies"  // of members only
)

// Load is the load of a unit, summed over its instances. Calls are those of services and of the unit's HTTP routes, and
// the runs of methods that a worker could take. Rates and numbers of calls are means over the last three seconds.
type Load struct {
	Running   float64 `json:"running"`
	Waiting   float64 `json:"waiting"`
	Rejected  float64 `json:"rejected"`  // calls a second
	Completed float64 `json:"completed"` // calls, jobs and RoomRate a second
	RoomRate  float64 `json:"room_rate"` // requests a second that waiting rooms answer in place of their routes
	Duration  float64 `json:"duration"`  // mean of a call, in seconds
	CPU       float64 `json:"cpu"`       // each instance's use as a share of its limit
	Jobs      int     `json:"jobs"`      // due or claimed
	Instances int     `json:"instances"` // workers and members
	OnMembers int     `json:"on_members"`
	// MethodLimit names why more workers would not carry more calls of methods, and MethodAdvice says what to do.
	// Both are empty without such a limit.
	MethodLimit  string `json:"method_limit,omitempty"`
	MethodAdvice string `json:"method_advice,omitempty"`
	// Blocked is the part of Running that waits for methods under that limit.
	Blocked float64 `json:"blocked,omitempty"`
}

// Concurrency returns the calls that would be in flight if none were rejected (Little's law).
func (l Load) Concurrency() float64 { return l.Running + l.Waiting + l.Rejected*l.Duration }

// Need is the number of instances that a load calls for.
type Need struct {
	Need    int    `json:"need"`
	Workers int    `json:"workers"` // Need less the members that have the unit, at least 0
	Reason  Reason `json:"reason"`
}

// Need returns the largest quotient of load and target, rounded up and held within the limits.
func (d Declaration) Need(l Load, now time.Time) Need {
	n, reason := d.demand(l)
	n, reason = within(d.Limits(now), n, reason)
	return Need{Need: n, Workers: max(n-l.OnMembers, 0), Reason: reason}
}

// scalable returns the part of the concurrency that more instances would help. The calls that wait for a slot or are rejected
// are taken to be like those that run.
func (l Load) scalable() float64 {
	if l.Blocked == 0 {
		return l.Concurrency()
	}
	return l.Concurrency() * (1 - l.Blocked/max(l.Running, l.Blocked))
}

func (d Declaration) demand(l Load) (int, Reason) {
	return largest(
		signal{l.scalable(), d.Target.Concurrency, ReasonConcurrency},
		signal{l.CPU, d.Target.CPU, ReasonCPU},
		signal{float64(l.Jobs), d.Target.Jobs, ReasonJobs},
	)
}

// MemberLoad is the load of the grid's members, summed over all of them.
type MemberLoad struct {
	Count   int     `json:"count"`
	Copies  int     `json:"copies"`  // of a partition, as configured
	Memory  float64 `json:"memory"`  // each member's live memory as a share of its limit
	CPU     float64 `json:"cpu"`     // each member's use as a share of its limit, over five minutes
	Workers int     `json:"workers"` // attached, of all units
}

// MemberNeed is the number of members that a load calls for.
type MemberNeed struct {
	Need   int    `json:"need"`
	Reason Reason `json:"reason"`
}

// MemberNeed returns how many members keep each below 60 % of its memory, 70 % of its processors
// and 50 workers, and never fewer than the copies. Declared limits on members override that.
func (d Declaration) MemberNeed(l MemberLoad) MemberNeed {
	// With fewer members than copies each holds all data, and so will a new one.
	memory := l.Memory * max(float64(l.Copies)/float64(max(l.Count, 1)), 1)
	n, reason := largest(
		signal{float64(l.Copies), 1, ReasonCopies},
		signal{memory, memberMemory, ReasonMemory},
		signal{l.CPU, memberCPU, ReasonCPU},
		signal{float64(l.Workers), memberWorkers, ReasonWorkers},
	)
	if d.Members.Max > 0 {
		n, reason = within(d.Members, n, reason)
	}
	return MemberNeed{Need: n, Reason: reason}
}

// signal is a total, and how much of it one instance should carry.
type signal struct {
	total, each float64
	reason      Reason
}

// largest returns the highest number of instances that a signal asks for. The first wins a tie.
func largest(signals ...signal) (n int, reason Reason) {
	const rounding = 1e-9 // 2.1 / 0.7 is a little more than 3 in floating point
	reason = ReasonMin
	for _, d := range signals {
		if q := math.Ceil(d.total/d.each - rounding); d.each > 0 && q > float64(n) {
			n, reason = int(min(q, MaxInstances+1)), d.reason
		}
	}
	return n, reason
}

func within(r Range, n int, reason Reason) (int, Reason) {
	switch {
	case n < r.Min:
		return r.Min, ReasonMin
	case n > r.Max:
		return r.Max, ReasonMax
	}
	return n, reason
}
