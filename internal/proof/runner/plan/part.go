package plan

import (
	"cmp"
	"slices"
	"time"
)

// Verdict is how a part has ended.
type Verdict string

// The verdicts. The last two say nothing about the product, so they do not change a part's standing.
const (
	Passed      Verdict = "passed"
	Failed      Verdict = "failed"
	Skipped     Verdict = "skipped"     // a test skipped, or none ran
	Overran     Verdict = "overran"     // it was stopped at its own time limit
	Stopped     Verdict = "stopped"     // it was stopped at the end of the budget
	Interrupted Verdict = "interrupted" // by a signal
)

// Standing is what is known about a part. Parts run in the order of these values.
type Standing int

// The standings.
const (
	HasFailed Standing = iota
	NeverRan
	PassedEarlier
	PassedOnThisCommit
)

const (
	// marginDivisor adds a tenth to an estimate, because times vary with the load beside them.
	marginDivisor = 10
	// A part that has run for limitFactor times its estimate, and at least for limitMin, is taken to hang.
	// The minimum leaves time for a cold build cache.
	limitFactor = 3
	limitMin    = 15 * time.Minute
)

// Result is one run of a part.
type Result struct {
	Verdict Verdict       `json:"verdict"`
	Why     string        `json:"why,omitempty"`
	Commit  string        `json:"commit"`
	Seed    uint64        `json:"seed"`
	Began   time.Time     `json:"began"`
	Took    time.Duration `json:"took_ns"`
	Log     string        `json:"log"`
}

// History is what is kept of the runs of a part.
type History struct {
	Last       *Result `json:"last,omitempty"`       // the last run that came to a verdict
	Unfinished *Result `json:"unfinished,omitempty"` // a later one that was stopped or interrupted
}

// Part is the unit of planning.
type Part struct {
	ID    string
	Suite string
	Index int // among the parts of its suite
	Cores float64
	Quiet bool
	Usual time.Duration
	History
}

// With returns the history after one more run.
func (h History) With(r Result) History {
	if r.Verdict == Stopped || r.Verdict == Interrupted {
		return History{Last: h.Last, Unfinished: &r}
	}
	return History{Last: &r}
}

// Standing returns what the history says about a commit.
func (h History) Standing(commit string) Standing {
	switch {
	case h.Last == nil:
		return NeverRan
	case h.Last.Verdict != Passed:
		return HasFailed
	case h.Last.Commit != commit:
		return PassedEarlier
	}
	return PassedOnThisCommit
}

// Estimate returns the time to reserve for the part: that of its last run if it passed, or else the usual one, but
// no less than an unfinished run has taken. It includes a margin.
func (p Part) Estimate() time.Duration {
	took := p.Usual
	if p.Last != nil && p.Last.Verdict == Passed {
		took = p.Last.Took
	}
	if p.Unfinished != nil {
		took = max(took, p.Unfinished.Took)
	}
	return took + took/marginDivisor
}

// Limit returns the time after which the part has overrun.
func (p Part) Limit() time.Duration {
	return max(limitFactor*p.Estimate(), limitFactor*p.Usual, limitMin)
}

// Order returns the parts that failed, then those that never ran, then the passes from the oldest on. The suites
// in first come before all others, in that order, except for their parts that have passed on this commit. Among
// equals, every suite gets one part before any gets a second.
func Order(parts []Part, commit string, first []string) []Part {
	rank := func(p Part) int {
		i := slices.Index(first, p.Suite)
		if i < 0 || p.Standing(commit) == PassedOnThisCommit {
			return len(first)
		}
		return i
	}
	began := func(p Part) time.Time {
		if p.Last == nil {
			return time.Time{}
		}
		return p.Last.Began
	}
	return slices.SortedStableFunc(slices.Values(parts), func(a, b Part) int {
		return cmp.Or(
			cmp.Compare(rank(a), rank(b)),
			cmp.Compare(a.Standing(commit), b.Standing(commit)),
			began(a).Compare(began(b)),
			cmp.Compare(a.Index, b.Index),
		)
	})
}
