package replica

import (
	"context"
	"time"

	"github.com/hashicorp/raft"

	"github.com/spacegrid/spacegrid/internal/wake"
)

// maxHints bounds the news about a lost leader that wait for the group's
// goroutine. What is beyond is dropped: without it the election timers rule.
const maxHints = 64

// leaderHint is a piece of news about the leader: that a member is gone, what another voter
// says, or who was not voted for.
type leaderHint struct {
	gone    raft.ServerAddress // empty: said is meant
	report  leaderLossReport
	refused *candidateInfo // nil: one of the others is meant
}

// candidateInfo is what a candidate says who asks for votes.
type candidateInfo struct {
	term uint64
	last logPosition // where its log ends
}

// earlyCampaigner decides when this replica stands for election before its timer. It
// belongs to the group's goroutine.
//
// A leader is lost to a follower in one of two ways. Its process is gone: all its
// connections have ended, and where it listened nobody does. Or it is silent:
// nothing has been heard of it for one and a half heartbeat timeouts, as when it
// is cut off, paused, or its host has vanished. Raft's own timers would end that
// as well, but each follower's fires at a moment of its own, up to three times the
// timeout after the last contact, and no pre-vote is given before the second one's
// has; by speaking to each other they know at once what they would find out then.
type earlyCampaigner struct {
	g            *Group
	timer        *time.Timer
	quorum       *leaderLossQuorum
	gone         raft.ServerAddress // the member that seems to be; empty: none
	last         leaderTerm
	reportedAt   time.Time  // when this replica last told the others
	campaignedAt time.Time  // when it last stood early
	against      leaderTerm // the leader in whose place it then stood
}

// leaderTerm is a leader that this replica has followed in a term.
type leaderTerm struct {
	leader ServerID
	term   uint64
}

// leaderLoss is a leader that is lost to this replica.
type leaderLoss struct {
	leaderTerm
	in *instance
	// campaigning says that this replica's timer has fired already. One that stands early is a
	// candidate of the old term too, until its vote is on disk: that does not count.
	campaigning bool
}

func newEarlyCampaigner(g *Group) *earlyCampaigner {
	return &earlyCampaigner{
		g: g, timer: time.NewTimer(g.cfg.Timing.Heartbeat),
		quorum: newLeaderLossQuorum(g.cfg.Self.raftID(), g.cfg.Timing.Heartbeat/2),
	}
}

// reportInterval is how often a replica says that a leader is lost, while it is.
func (s *earlyCampaigner) reportInterval() time.Duration { return s.quorum.reportTTL / 2 }

// silenceTimeout is how long a leader may be silent.
func (s *earlyCampaigner) silenceTimeout() time.Duration { return s.g.cfg.Timing.Heartbeat * 3 / 2 }

// handleHint takes a piece of news.
func (s *earlyCampaigner) handleHint(h leaderHint) {
	switch {
	case h.refused != nil:
		s.campaignAfterRefusal(*h.refused)
		return
	case h.gone == "":
		s.quorum.record(h.report, s.g.current.Load().voters(), time.Now())
	case s.g.cfg.Transport.connected(h.gone):
		return // it is back
	default:
		s.gone, s.reportedAt = h.gone, time.Time{}
	}
	s.check()
}

// check tells the others if the leader is lost, and stands if it is time to.
func (s *earlyCampaigner) check() {
	now := time.Now()
	l, lost := s.loss()
	if !lost {
		s.quorum.retract()
		s.reportedAt = time.Time{}
		s.timer.Reset(s.nextCheck())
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
	s.timer.Reset(max(next.Sub(now), time.Millisecond))
}

// nextCheck is for how long there is nothing to look at while no leader is lost.
func (s *earlyCampaigner) nextCheck() time.Duration {
	if s.g.current.Load().raft.State() == raft.Leader {
		return wake.OnBeat(s.reportInterval())
	}
	return max(s.silenceTimeout()-s.silence(), s.reportInterval())
}

// silence is for how long nothing has been heard of the leader.
func (s *earlyCampaigner) silence() time.Duration {
	return time.Since(s.g.current.Load().raft.LastContact())
}

// loss returns the leader that is lost to this replica, if it follows one that is
// and has a vote.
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

// lost tells whether the leader of l is gone or silent.
func (s *earlyCampaigner) lost(l leaderLoss) bool {
	if s.gone != "" && s.g.cfg.Transport.connected(s.gone) {
		s.gone = "" // it is back: whether it is gone another time is found out anew
	}
	return s.gone == raft.ServerAddress(l.leader.Member) || s.silence() >= s.silenceTimeout()
}

// broadcastReport tells the other voters.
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
			// Who cannot be told does not stand early, and that is all.
			_ = l.in.trans.sendLossReport(ctx, id, member(id), &t)
		})
	}
}

// campaign has this replica's raft stand for election, unless it has heard of a
// leader by the time it gets to it.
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

// campaignAfterRefusal stands soon after a candidate that this replica did not vote for, since its own log
// goes further, unless that one wins without it. Of two survivors neither would lead else
// before another timer has fired: the one whose timer fired first was not voted for, as the
// other still took the leader for alive, and now it is the other way round.
func (s *earlyCampaigner) campaignAfterRefusal(c candidateInfo) {
	in := s.g.current.Load()
	open := func() bool {
		return in.raft.State() == raft.Follower && in.raft.CurrentTerm() == c.term && in.leader() == ServerID{}
	}
	last, err := s.g.cfg.Storage.end()
	if err != nil || last.compare(c.last) <= 0 || !open() || !in.isVoter(s.g.cfg.Self) {
		return // a log that cannot be read is told of by testify
	}
	s.g.wg.Go(func() {
		select {
		case <-time.After(campaignGrace):
		case <-s.g.stop:
			return
		}
		if open() {
			s.g.cfg.Logger.Info("stands for election early: the log of the last candidate ends before its own", "term", c.term)
			s.g.earlyCampaigns.Add(1)
			in.trans.campaignNow(open)
		}
	})
}

// postHint hands a piece of news to the group's goroutine. It does not block.
func (g *Group) postHint(h leaderHint) {
	select {
	case g.hints <- h:
	default:
	}
}
