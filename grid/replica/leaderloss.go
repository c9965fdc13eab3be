package replica

import (
	"cmp"
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// A follower that knows its leader to be gone need not wait for its election
// timer: it tells its own raft to stand at once, with the very message by which
// a leader hands over. That message only makes a candidate. Who leads is decided
// by votes as ever: every voter keeps its vote over a crash, gives one in a term,
// and none to a log that ends before its own, so a leader elected early has
// every entry that a majority has stored, and nothing that was answered is lost.
// Nor does anything that is answered rest on there being one leader at a time:
// entries of the old one are refused once a majority is at the new term, and
// reads are confirmed by a majority's terms and not by clocks.
//
// What could be lost is quiet: a candidate of this kind is voted for though the
// voters know a leader. So a follower stands early only if a majority of the
// voters, itself among them, say at the same time that they have lost the same
// leader in the same term. A reset connection, a firewall, or a full table on
// one side of a link is not enough, and a leader that a majority still hears
// stays.

const (
	// campaignGrace is how long voters that have said nothing yet are waited for
	// when a majority has spoken: one of them may have the longer log. It is
	// several times what the news takes to spread in one place.
	campaignGrace = 20 * time.Millisecond
	// campaignStagger is how long a replica lets each other one go first whose log is
	// longer: ample for an election with slow disks.
	campaignStagger = 150 * time.Millisecond
)

// logPosition is where a log ends. Votes are given by the same order.
type logPosition struct{ term, index uint64 }

func (p logPosition) compare(q logPosition) int {
	return cmp.Or(cmp.Compare(p.term, q.term), cmp.Compare(p.index, q.index))
}

// leaderLossReport is what a voter says about a leader that it has lost.
type leaderLossReport struct {
	from   raft.ServerID
	leader raft.ServerID
	term   uint64 // in which it followed
	// last is where its log ends, behind everything that it was sent.
	last logPosition
	// campaigning says that its timer has fired already: it asks for pre-votes, which
	// are not given while others know the leader, and cannot be told to stand.
	campaigning bool
}

// leaderLossQuorum finds out whether a leader is lost, and who should stand in its place.
// It is one voter's view, and knows no clock but what it is told.
type leaderLossQuorum struct {
	self raft.ServerID
	// reportTTL is for how long a testimony counts.
	reportTTL time.Duration
	reports   map[raft.ServerID]receivedReport // by voter, itself included: the latest
	// reachedAt is when a majority began to say the same as this voter; zero while
	// it does not.
	reachedAt time.Time
}

type receivedReport struct {
	leaderLossReport
	at time.Time
}

func newLeaderLossQuorum(self raft.ServerID, fresh time.Duration) *leaderLossQuorum {
	return &leaderLossQuorum{self: self, reportTTL: fresh, reports: map[raft.ServerID]receivedReport{}}
}

// record notes what a voter says. What others say, who do not vote, is dropped, so
// that there is an end to what is kept.
func (q *leaderLossQuorum) record(t leaderLossReport, voters []raft.ServerID, now time.Time) {
	for id := range q.reports {
		if !slices.Contains(voters, id) {
			delete(q.reports, id)
		}
	}
	if slices.Contains(voters, t.from) {
		q.reports[t.from] = receivedReport{t, now}
	}
}

// retract takes back what this voter has said itself.
func (q *leaderLossQuorum) retract() {
	delete(q.reports, q.self)
	q.reachedAt = time.Time{}
}

// campaignAt returns when this voter should stand, if nobody leads by then; ok is
// false while it should not at all. The one with the longest log stands at once,
// of several the one with the lowest id, and the others in turn. Whose timer has
// fired takes no turn.
func (q *leaderLossQuorum) campaignAt(voters []raft.ServerID, now time.Time) (at time.Time, ok bool) {
	own, spoken := q.reports[q.self]
	agree, ahead := 0, 0
	for _, id := range voters {
		h, said := q.reports[id]
		if !said || !spoken || now.Sub(h.at) > q.reportTTL || h.leader != own.leader || h.term != own.term || id == own.leader {
			continue
		}
		agree++
		if c := h.last.compare(own.last); !h.campaigning && (c > 0 || c == 0 && id < q.self) {
			ahead++
		}
	}
	if own.campaigning || agree <= len(voters)/2 {
		q.reachedAt = time.Time{}
		return time.Time{}, false
	}
	if q.reachedAt.IsZero() {
		q.reachedAt = now
	}
	at = q.reachedAt.Add(time.Duration(ahead) * campaignStagger)
	if agree < len(voters)-1 { // The leader itself is not expected to speak.
		at = at.Add(campaignGrace)
	}
	return at, true
}
