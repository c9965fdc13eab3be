// Package commitdelay decides how long a group commit waits for more commands. It is pure.
//
// With one round in flight, callers that keep calling split into sets that take turns, and each set pays for a round of its
// own. A delay after a round lets those whom it has answered join the ones who waited meanwhile. That merges the sets of a
// closed loop, such as a pool of connections. Under an open load nobody returns and a delay mostly adds latency, so a
// policy falls back to a short one when the long one keeps running out.
package commitdelay

import "time"

const (
	// FullRound is the most commands for which a round waits. Over that many, its own cost hardly counts.
	FullRound = 256
	// minLoad is the least number of commands in progress, and minRound the least time of a round, after which there is a delay.
	// A faster round is cheap, and an idle process sleeps for a millisecond at least.
	minLoad  = 8
	minRound = 1500 * time.Microsecond

	// A long delay is twice the time of the last round, and a short one half of it, up to these limits.
	maxLong, maxShort = 8 * time.Millisecond, 4 * time.Millisecond

	// A long delay that reaches its target earns a point, up to maxScore, and one that runs out loses missCost. Below zero, the
	// next shortRounds delays are short.
	maxScore, missCost = 8, 2
	shortRounds        = 32
)

// Delay is how long the next round waits. The zero value does not wait.
type Delay struct {
	// Target is the number of commands at which it starts, and Limit the longest that it waits for them.
	Target int
	Limit  time.Duration
	long   bool
}

// Policy has the recent outcomes of one sequence of rounds. The zero value is ready. It is not safe for concurrent use.
type Policy struct {
	score int
	short int // how many more delays are short
}

// After returns the delay after a round that took so long for done commands, while backlog others arrived.
func (p *Policy) After(done, backlog int, took time.Duration) Delay {
	target := min(done+backlog, FullRound)
	switch {
	case done+backlog < minLoad || took < minRound || backlog >= FullRound:
		return Delay{}
	case p.short == 0:
		return Delay{Target: target, Limit: min(2*took, maxLong), long: true}
	}
	p.short--
	if backlog == 0 { // there are no sets to merge
		return Delay{}
	}
	return Delay{Target: target, Limit: min(took/2, maxShort)}
}

// Record notes whether a delay has reached its target in time.
func (p *Policy) Record(d Delay, reached bool) {
	switch {
	case !d.long:
	case reached:
		p.score = min(p.score+1, maxScore)
	case p.score >= missCost:
		p.score -= missCost
	default:
		p.score, p.short = 0, shortRounds
	}
}
