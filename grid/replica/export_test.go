package replica

import "github.com/hashicorp/raft"

// HearGone tells the group that a member is gone, as its transport does.
func (g *Group) HearGone(member string) { g.postHint(leaderHint{gone: raft.ServerAddress(member)}) }

// RestartRaft has the group put a new raft instance over its storage, as after a snapshot.
func (g *Group) RestartRaft() { signal(g.restart) }

// WhileJoining calls f while a replica is being added, which raft then refuses.
func (g *Group) WhileJoining(f func()) {
	in := g.current.Load()
	_ = g.withJoinSnapshot(func(*raft.Raft) raft.Future {
		signal(in.changed)
		f()
		return resolvedFuture{raft.ErrEnqueueTimeout}
	})(in.raft).Error()
}

// TwoSenders has two of raft's goroutines begin to send to a learner for which one has sent before, and
// reports whether each has a job, and one of its own.
func (g *Group) TwoSenders(to ServerID) bool {
	in := g.current.Load()
	take := func() *learnerCatchUp { return in.trans.takeCatchUp(to.raftID(), in.raft.CurrentTerm()) }
	in.trans.learners.Store(to.raftID(), take())
	first, second := take(), take()
	return first != nil && second != nil && first != second
}

// SendAll has the leader send all of its log from an index on to a replica in one call, as raft
// would, and returns how many of the entries have arrived.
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

// Depose has raft hear of a later term, as from a member that has been forgotten.
func (g *Group) Depose() {
	in, self := g.current.Load(), g.cfg.Self.raftID()
	request := &raft.AppendEntriesRequest{
		RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(self), Addr: []byte(self)},
		Term:      in.raft.CurrentTerm() + 1,
	}
	_ = in.trans.AppendEntries(self, "", request, &raft.AppendEntriesResponse{})
}
