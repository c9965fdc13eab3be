package replica

import (
	"time"

	"github.com/hashicorp/raft"
)

// StallLoop blocks the run loop and its timers, as a pause of the process does.
func (g *Group) StallLoop(d time.Duration) {
	_ = g.runInLoop(func() error {
		time.Sleep(d)
		return nil
	})
}

// HearGone reports a member's process as gone, as the transport does.
func (g *Group) HearGone(member string) { g.postHint(leaderHint{gone: raft.ServerAddress(member)}) }

// RestartRaft makes the group restart its raft instance, as after a snapshot.
func (g *Group) RestartRaft() { signal(g.restart) }

// WhileJoining calls f while a replica is being added, which raft then refuses.
func (g *Group) WhileJoining(f func()) {
	in := g.current.Load()
	_ = g.withJoinSnapshot(ServerID{Member: "other", Incarnation: 1}, func(*raft.Raft) raft.Future {
		signal(in.changed)
		f()
		return resolvedFuture{raft.ErrEnqueueTimeout}
	})(in.raft).Error()
}

// TwoSenders simulates two of raft's goroutines sending to a learner that has a throttle already,
// and reports whether each gets a throttle of its own.
func (g *Group) TwoSenders(to ServerID) bool {
	in := g.current.Load()
	take := func() *learnerCatchUp { return in.trans.takeCatchUp(to.raftID(), in.raft.CurrentTerm()) }
	in.trans.learners.Store(to.raftID(), take())
	first, second := take(), take()
	return first != nil && second != nil && first != second
}

// SendAll makes the leader send its log from an index on to a replica in one call, as raft would,
// and returns how many entries arrived.
func (g *Group) SendAll(to ServerID, from uint64) (int, error) {
	in := g.current.Load()
	args := &raft.AppendEntriesRequest{
		RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(in.trans.self), Addr: []byte(in.trans.self)}, Term: in.raft.CurrentTerm(),
	}
	for index := from - 1; index <= in.raft.LastIndex(); index++ {
		args.Entries = append(args.Entries, &raft.Log{})
		if err := in.log.GetLog(index, args.Entries[len(args.Entries)-1]); err != nil {
			return 0, err
		}
	}
	args.PrevLogEntry, args.PrevLogTerm, args.Entries = from-1, args.Entries[0].Term, args.Entries[1:]
	err := in.trans.AppendEntries(to.raftID(), "", args, &raft.AppendEntriesResponse{})
	return len(args.Entries), err
}

// Depose sends raft a later term, as a forgotten member might.
func (g *Group) Depose() {
	in, self := g.current.Load(), g.cfg.Self.raftID()
	request := &raft.AppendEntriesRequest{
		RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(self), Addr: []byte(self)},
		Term:      in.raft.CurrentTerm() + 1,
	}
	_ = in.trans.AppendEntries(self, "", request, &raft.AppendEntriesResponse{})
}

// CampaignNow makes raft start an election without a pre-vote.
func (g *Group) CampaignNow() { g.current.Load().trans.campaignNow(func() bool { return true }) }

// HearVoteRequest delivers the vote request of an early candidate whose log is empty.
func (g *Group) HearVoteRequest(from ServerID, term uint64) error {
	id := []byte(from.raftID())
	request := &raft.RequestVoteRequest{
		RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: id, Addr: id},
		Term:      term, LeadershipTransfer: true,
	}
	return g.current.Load().trans.RequestVote(g.cfg.Self.raftID(), "", request, &raft.RequestVoteResponse{})
}
