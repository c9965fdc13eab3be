// Package thrifty decides which follower of a busy raft group gets its entries in larger batches. It is pure.
//
// A leader and one follower are a quorum of three voters, so no commit needs the slower follower. Sending it every entry at
// once costs both sides a message, and the follower an fsync and a wakeup, for each round. So under load the leader pauses
// after each request to that follower, and the next one carries all entries of the pause. This is the thrifty optimization of
// Paxos (Moraru et al., There Is More Consensus in Egalitarian Parliaments), except that every replica still gets every entry.
//
// Only timing changes: raft counts a copy when it is acknowledged, as always.
package thrifty

import "time"

const (
	// Pause is the longest time between two requests to the slower follower, and so about how far it lags.
	Pause = 20 * time.Millisecond

	// A round counts if it has had minLoad commands in progress and has taken minRound, since a faster one is cheap. One burst is
	// not worth a pause, so a group becomes busy only after busyRounds such rounds. It stays so for busyTime after the last.
	minLoad    = 8
	minRound   = 500 * time.Microsecond
	busyRounds = 4
	busyTime   = 100 * time.Millisecond
	// After frequentReads reads at followers within readWindow, nobody is paused for readTime. Background tasks read less often.
	frequentReads = 8
	readWindow    = 100 * time.Millisecond
	readTime      = 2 * time.Second

	// A round is overdue after overdueRounds times the usual one, which is a moving average over about roundWindow rounds.
	overdueRounds = 2
	roundWindow   = 8
)

// Follower identifies a voter other than the leader.
type Follower string

// Policy is a leader's record of its followers and its load. The zero value pauses nobody. It is not safe for concurrent use.
type Policy struct {
	voters [2]Follower
	// first was the first to acknowledge the entry at index in term, the latest that any has acknowledged.
	first       Follower
	term, index uint64

	usual                time.Duration
	rounds               int // that have counted, up to busyRounds
	busyUntil, readUntil time.Time
	reads                int // in the window that ends at windowEnd
	windowEnd            time.Time
}

// Round notes a round that has ended at now, with load commands in progress. voters are the other voters of the group.
func (p *Policy) Round(now time.Time, took time.Duration, load int, voters []Follower) {
	if len(voters) != len(p.voters) {
		p.busyUntil = time.Time{}
		return
	}
	if load < minLoad || took < minRound {
		return
	}
	if !now.Before(p.busyUntil) {
		p.usual, p.rounds = took, 0
	}
	p.rounds = min(p.rounds+1, busyRounds)
	p.usual += (took - p.usual) / roundWindow
	p.voters, p.busyUntil = [2]Follower(voters), now.Add(busyTime)
}

// Acknowledged notes that a replica has the log of a term up to index. If a paused follower is the first to have an entry, the
// other has become the slower one, and they change places. Acknowledged then returns true, and the pause must end.
func (p *Policy) Acknowledged(f Follower, term, index uint64) (changed bool) {
	if !p.isVoter(f) || term < p.term || term == p.term && index <= p.index {
		return false
	}
	changed = f != p.first
	p.first, p.term, p.index = f, term, index
	return changed
}

// Reading notes that a reader waits for a follower's replica. A pause in progress must end.
func (p *Policy) Reading(now time.Time) {
	if !now.Before(p.windowEnd) {
		p.reads, p.windowEnd = 0, now.Add(readWindow)
	}
	if p.reads++; p.reads >= frequentReads {
		p.readUntil = now.Add(readTime)
	}
}

// Pauses reports whether the leader pauses after it has sent a replica all of its entries.
func (p *Policy) Pauses(now time.Time, f Follower) bool {
	return p.active(now) && p.isVoter(f) && f != p.first
}

// Overdue returns the time after which a round that begins now must end the pause, because the faster follower may have
// failed. This is a hedged request. It returns false if nobody is paused.
func (p *Policy) Overdue(now time.Time) (time.Duration, bool) {
	return overdueRounds * p.usual, p.active(now)
}

func (p *Policy) active(now time.Time) bool {
	return p.rounds == busyRounds && now.Before(p.busyUntil) && !now.Before(p.readUntil) && p.isVoter(p.first)
}

func (p *Policy) isVoter(f Follower) bool { return f != "" && (f == p.voters[0] || f == p.voters[1]) }
