package replica

import (
	"cmp"
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// Fast failover: a follower that knows its leader is gone does not wait for its election timeout.
// It sends its own raft a TimeoutNow request, the message that a leader uses to transfer the
// leadership.
//
// This is safe because the request only makes the follower a candidate, and the election follows
// the usual rules. Every voter persists its vote, votes once per term, and rejects a candidate
// whose log is behind its own. A leader elected early therefore has every entry that a quorum has
// stored, and no acknowledged command is lost. Correctness also does not depend on having one
// leader at a time: the old leader's entries are rejected once a quorum is at the new term, and
// reads are confirmed by a quorum's terms, not by clocks.
//
// The risk is disruption, because voters grant such a candidate their vote even while they know a
// leader. So a follower campaigns early only if a quorum of voters, including itself, reports at
// the same time that it has lost the same leader in the same term. A connection reset, a firewall
// or a full table on one side of a link is not enough, and a leader that still reaches a quorum
// stays in office.

const (
	// campaignGrace is how long to wait for the remaining voters once a quorum has reported, since
	// one of them may have a longer log. It is several times the delay of a report within one site.
	campaignGrace = 20 * time.Millisecond
	// campaignStagger is the head start that a replica gives each voter ranked before it. It is
	// ample for an election with slow disks.
	campaignStagger = 150 * time.Millisecond
)

// logPosition is the term and index of a log's last entry. compare orders positions as raft does
// when it grants votes.
type logPosition struct{ term, index uint64 }

func (p logPosition) compare(q logPosition) int {
	return cmp.Or(cmp.Compare(p.term, q.term), cmp.Compare(p.index, q.index))
}

// leaderLossReport is a voter's report that it has lost its leader.
type leaderLossReport struct {
	from   raft.ServerID
	leader raft.ServerID
	term   uint64 // the term in which the voter followed that leader
	// last is the end of the voter's log, after it has processed everything it received.
	last logPosition
	// campaigning is set if the voter's election timer has already fired. It is then requesting
	// pre-votes, which are refused while the others know the leader, and it cannot be told to
	// campaign.
	campaigning bool
}

// leaderLossQuorum collects reports to decide whether a quorum has lost the leader, and which voter
// should campaign first. It is one voter's view. It reads no clock; callers pass the time.
type leaderLossQuorum struct {
	self raft.ServerID
	// reportTTL is how long a report stays valid.
	reportTTL time.Duration
	reports   map[raft.ServerID]receivedReport // latest report of each voter, including self
	// reachedAt is when a quorum began to agree with this voter's report, or zero if none does.
	reachedAt time.Time
}

type receivedReport struct {
	leaderLossReport
	at time.Time
}

func newLeaderLossQuorum(self raft.ServerID, fresh time.Duration) *leaderLossQuorum {
	return &leaderLossQuorum{self: self, reportTTL: fresh, reports: map[raft.ServerID]receivedReport{}}
}

// record stores a voter's report. Reports from non-voters are dropped, which bounds the map.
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

// retract withdraws this voter's own report.
func (q *leaderLossQuorum) retract() {
	delete(q.reports, q.self)
	q.reachedAt = time.Time{}
}

// campaignAt returns when this voter should campaign if there is no leader by then. ok is false if
// it should not campaign at all. The voter with the longest log goes first, with ties broken by the
// lowest id, and the others follow at intervals of campaignStagger. Voters whose election timer has
// already fired are left out of the ranking.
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
	if agree < len(voters)-1 { // The lost leader is not expected to report.
		at = at.Add(campaignGrace)
	}
	return at, true
}
