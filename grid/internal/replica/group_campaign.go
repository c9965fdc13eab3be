package replica

import (
	"context"
	"time"

	"github.com/hashicorp/raft"

	"github.com/spacegrid/spacegrid/internal/sys/wake"
)

// maxHints limits the hints queued for the run loop. Further hints are dropped, which leaves
// failover to raft's election timers.
const maxHints = 64

// silentBeats is how many heartbeats a leader must miss to count as lost.
const silentBeats = 4

// leaderHint is evidence that the leader may be lost: a member's process is gone, another voter has
// sent a report, or this replica has refused its vote to a candidate.
type leaderHint struct {
	gone    raft.ServerAddress // if empty, the hint is report
	report  leaderLossReport
	refused *candidateInfo // if nil, the hint is gone or report
}

// candidateInfo is the sender, term and log position of a vote request.
type candidateInfo struct {
	id   raft.ServerID
	term uint64
	last logPosition // end of the candidate's log
}

// earlyCampaigner decides when this replica campaigns before its election timeout. The run loop
// owns it. See leaderloss.go for why this is safe.
//
// A follower considers its leader lost in two cases:
//
//   - The leader's process is gone: all its connections have closed and its address refuses new
//     ones.
//   - The leader has been silent for 0.8 heartbeat timeouts, for example because it is partitioned
//     or paused, or its host has disappeared.
//
// Raft's own timers handle both cases too, but slowly. Each follower's timer fires at a random
// time, up to three timeouts after the last contact, and no pre-vote is granted until a second
// follower's timer has fired. By exchanging reports, the followers reach the same conclusion
// immediately.
type earlyCampaigner struct {
	g            *Group
	timer        *time.Timer
	due          time.Time // when the timer should fire
	resumed      time.Time // when this process was last found to have been paused
	quorum       *leaderLossQuorum
	gone         raft.ServerAddress // member whose process appears to be gone; empty if none
	last         leaderTerm
	reportedAt   time.Time  // when this replica last sent its report
	campaignedAt time.Time  // when it last campaigned early
	against      leaderTerm // the leader that it then tried to replace
}

// leaderTerm identifies a leader that this replica has followed, and the term.
type leaderTerm struct {
	leader ServerID
	term   uint64
}

// leaderLoss describes a leader that this replica considers lost.
type leaderLoss struct {
	leaderTerm
	in *instance
	// campaigning is set if this replica's election timer has already fired. A replica that
	// campaigns early is also a candidate at the old term until its vote is on disk; that does not
	// count.
	campaigning bool
}

func newEarlyCampaigner(g *Group) *earlyCampaigner {
	return &earlyCampaigner{
		g: g, timer: time.NewTimer(0), due: time.Now(),
		quorum: newLeaderLossQuorum(g.cfg.Self.raftID(), g.cfg.Timing.Heartbeat/2),
	}
}

// reportInterval is how often a replica resends its report while the leader is lost.
func (s *earlyCampaigner) reportInterval() time.Duration { return s.quorum.reportTTL / 2 }

// silenceTimeout is how long a leader may be silent before it counts as lost: four heartbeats. It is
// below raft's own timeout, because a replica whose timer has fired cannot campaign early.
func (s *earlyCampaigner) silenceTimeout() time.Duration { return silentBeats * s.beat() }

// beat is the interval between heartbeats.
func (s *earlyCampaigner) beat() time.Duration { return s.g.cfg.Timing.Heartbeat / beatsPerTimeout }

// schedule sets the timer for the next check.
func (s *earlyCampaigner) schedule(now time.Time, delay time.Duration) {
	delay = max(delay, time.Millisecond)
	s.due = now.Add(delay)
	s.timer.Reset(delay)
}

// handleHint processes one hint.
func (s *earlyCampaigner) handleHint(h leaderHint) {
	switch {
	case h.refused != nil:
		s.campaignAfterRefusal(*h.refused)
		return
	case h.gone == "":
		s.quorum.record(h.report, s.g.current.Load().voters(), time.Now())
	case s.g.cfg.Transport.connected(h.gone):
		return // the member has reconnected
	default:
		s.gone, s.reportedAt = h.gone, time.Time{}
	}
	s.check()
}

// check sends a report to the other voters if the leader is lost, and campaigns when it is this
// replica's turn.
func (s *earlyCampaigner) check() {
	now := time.Now()
	if now.Sub(s.due) >= s.beat()/2 {
		s.resumed = now
	}
	l, lost := s.loss()
	if !lost {
		s.quorum.retract()
		s.reportedAt = time.Time{}
		s.schedule(now, s.nextCheck())
		return
	}
	voters := l.in.voters()
	if now.Sub(s.reportedAt) >= s.reportInterval() {
		s.reportedAt = now
		s.broadcastReport(l, voters, now)
	}
	next := s.reportedAt.Add(s.reportInterval())
	at, ready := s.quorum.campaignAt(voters, now)
	switch {
	case !ready || now.Sub(s.campaignedAt) < s.g.cfg.Timing.Election:
	case now.Before(at):
		if at.Before(next) {
			next = at
		}
	default:
		s.campaignedAt, s.against = now, l.leaderTerm
		s.campaign(l)
	}
	s.schedule(now, next.Sub(now))
}

// nextCheck returns the delay until the next check while the leader is not lost.
func (s *earlyCampaigner) nextCheck() time.Duration {
	if left := s.untilSilent(); left > 0 && s.g.current.Load().raft.State() != raft.Leader {
		return left
	}
	return wake.OnBeat(s.reportInterval())
}

// untilSilent returns how much longer the leader may stay silent. If the timer has fired late, this
// process or its machine was paused, and heartbeats may be waiting unread. The leader then gets one
// more beat.
func (s *earlyCampaigner) untilSilent() time.Duration {
	return max(s.silenceTimeout()-time.Since(s.g.current.Load().raft.LastContact()), s.beat()-time.Since(s.resumed))
}

// loss returns the lost leader, if this replica is a voter and has lost the leader it follows.
func (s *earlyCampaigner) loss() (leaderLoss, bool) {
	in := s.g.current.Load()
	now, role := leaderTerm{in.leader(), in.raft.CurrentTerm()}, in.raft.State()
	switch {
	case now.leader == s.g.cfg.Self:
		return leaderLoss{}, false
	case now.leader != ServerID{}:
		s.last = now
	}
	l := leaderLoss{leaderTerm: s.last, in: in, campaigning: role == raft.Candidate && s.last != s.against}
	follows := s.last.leader != ServerID{} && now.term == s.last.term && (role == raft.Follower || role == raft.Candidate)
	return l, follows && in.isVoter(s.g.cfg.Self) && s.lost(l)
}

// lost reports whether the leader of l is gone or silent.
func (s *earlyCampaigner) lost(l leaderLoss) bool {
	if s.gone != "" && s.g.cfg.Transport.connected(s.gone) {
		s.gone = "" // the member has reconnected; a new probe must show that it is gone
	}
	return s.gone == raft.ServerAddress(l.leader.Member) || s.untilSilent() <= 0
}

// broadcastReport records this replica's report and sends it to the other voters.
func (s *earlyCampaigner) broadcastReport(l leaderLoss, voters []raft.ServerID, now time.Time) {
	last, err := s.g.cfg.Storage.end()
	if err != nil {
		s.g.cfg.Logger.Warn("where the log ends is not known; an election waits for its timer", "err", err)
		return
	}
	t := leaderLossReport{from: s.g.cfg.Self.raftID(), leader: l.leader.raftID(), term: l.term, last: last, campaigning: l.campaigning}
	s.quorum.record(t, voters, now)
	for _, id := range voters {
		if id == t.from || id == t.leader {
			continue
		}
		s.g.wg.Go(func() {
			ctx, cancel := context.WithTimeout(context.Background(), s.quorum.reportTTL)
			defer cancel()
			// Best effort: a voter that misses the report merely does not campaign early.
			_ = l.in.trans.sendLossReport(ctx, id, member(id), &t)
		})
	}
}

// campaign makes raft start an election, unless it has heard from a leader by the time it processes
// the request.
func (s *earlyCampaigner) campaign(l leaderLoss) {
	gone := s.gone != "" && string(s.gone) == l.leader.Member
	s.g.cfg.Logger.Info("stands for election early", "lost", l.leader.String(), "term", l.term, "gone", gone)
	s.g.earlyCampaigns.Add(1)
	silent, timeout, transport := l.in.raft.LastContact, s.silenceTimeout(), s.g.cfg.Transport
	l.in.trans.campaignNow(func() bool {
		still := l.in.raft.State() == raft.Follower && l.in.raft.CurrentTerm() == l.term && l.in.leader() == l.leader
		return still && (gone && !transport.connected(raft.ServerAddress(l.leader.Member)) || time.Since(silent()) >= timeout)
	})
}

// campaignAfterRefusal campaigns shortly after this replica has refused its vote to a candidate
// with a shorter log, unless that candidate wins anyway.
//
// Without it, two survivors would wait for another election timeout. The first one to time out was
// refused because the second still considered the leader alive, and the second is refused in turn
// because its log is shorter.
//
// The candidate is asked for a pre-vote first. Its request may be old: a connection delivers it when
// a network partition heals, long after the candidate has won, and a campaign would depose it.
func (s *earlyCampaigner) campaignAfterRefusal(c candidateInfo) {
	in := s.g.current.Load()
	open := func() bool {
		return in.raft.State() == raft.Follower && in.raft.CurrentTerm() == c.term && in.leader() == ServerID{}
	}
	last, err := s.g.cfg.Storage.end()
	if err != nil || last.compare(c.last) <= 0 || !open() || !in.isVoter(s.g.cfg.Self) {
		return // broadcastReport logs the error if the log cannot be read
	}
	s.g.wg.Go(func() {
		select {
		case <-time.After(campaignGrace):
		case <-s.g.stop:
			return
		}
		if open() && in.trans.grantsPreVote(c.id, c.term+1, last) && open() {
			s.g.cfg.Logger.Info("stands for election early: the log of the last candidate ends before its own", "term", c.term)
			s.g.earlyCampaigns.Add(1)
			in.trans.campaignNow(open)
		}
	})
}

// postHint queues a hint for the run loop, or drops it if the queue is full.
func (g *Group) postHint(h leaderHint) {
	select {
	case g.hints <- h:
	default:
	}
}
