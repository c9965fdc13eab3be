package replica

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

const (
	// maxReadIndexVoters is the largest number of voters of which any two are a quorum.
	maxReadIndexVoters = 3
	// readRouteLife is how long a group keeps asking one peer before it looks for a nearer one.
	readRouteLife = time.Second
)

// followerReads is a group's state for Transport.ReadIndex and Group.CatchUp.
type followerReads struct {
	route atomic.Pointer[readRoute]
	lag   movingAverage // the wait for this replica after the leader has answered

	notice      atomic.Pointer[commitNotice] // the latest one
	behindUntil atomic.Pointer[time.Time]    // CatchUp fails until then
	reported    atomic.Pointer[time.Time]    // the last request of reportReaders
}

// readRoute says which replica a group asks for the read index. It is immutable.
type readRoute struct {
	term     uint64
	until    time.Time
	peer     *readIndexBatcher // nil: reads go to the leader
	target   raft.ServerID
	follower bool // target is the leader; otherwise this replica is
}

// readPeer returns the batcher for the group's next read, or nil if the leader has to answer it.
func (g *Group) readPeer() *readIndexBatcher {
	in := g.current.Load()
	r, term := g.reads.route.Load(), in.raft.CurrentTerm()
	if r == nil || r.term != term || time.Until(r.until) <= 0 {
		next := g.chooseReadRoute(in, term)
		g.reads.route.CompareAndSwap(r, next)
		return next.peer
	}
	return r.peer
}

// chooseReadRoute chooses the leader for a follower, and the nearest voter for a leader.
func (g *Group) chooseReadRoute(in *instance, term uint64) *readRoute {
	r := &readRoute{term: term, until: time.Now().Add(minReadPause)}
	self, voters := g.cfg.Self.raftID(), in.voters()
	if len(voters) > maxReadIndexVoters || !slices.Contains(voters, self) {
		return r
	}
	_, leader := in.raft.LeaderWithID()
	r.follower = leader != self
	for _, id := range voters {
		if id == self || r.follower && id != leader {
			continue
		}
		peer := g.cfg.Transport.readIndexBatcher(member(id))
		if peer != nil && (r.peer == nil || peer.roundTrip.get() < r.peer.roundTrip.get()) {
			r.peer, r.target, r.until = peer, id, time.Now().Add(readRouteLife)
		}
	}
	return r
}

// pauseReads sends the group's reads to the leader for a while, or until the next term.
func (g *Group) pauseReads(pause time.Duration) {
	g.reads.lag.reset()
	g.reads.route.Store(&readRoute{term: g.current.Load().raft.CurrentTerm(), until: time.Now().Add(pause)})
}

// readQuery returns the group's query for a request to peer, unless the route has changed. It is
// called after the readers have arrived, so the check of the term counts towards their quorum.
func (g *Group) readQuery(peer *readIndexBatcher) (readIndexQuery, bool) {
	r := g.reads.route.Load()
	if r.peer != peer || !g.AtTerm(r.term) {
		return readIndexQuery{}, false
	}
	return readIndexQuery{group: g.cfg.ID, target: r.target, from: g.cfg.Self.raftID(), term: r.term, follower: r.follower}, true
}

// leadsWith reports whether this replica leads in term and forms a quorum with another voter that
// was at that term when it was asked. If so, it appends the owner's note to dst.
func (g *Group) leadsWith(dst []byte, other raft.ServerID, term uint64) ([]byte, bool) {
	in, self := g.current.Load(), g.cfg.Self.raftID()
	if in == nil || g.cfg.ReadIndexNote == nil {
		return nil, false
	}
	voters := in.voters()
	quorum := len(voters) <= maxReadIndexVoters && other != self && slices.Contains(voters, self) && slices.Contains(voters, other)
	// A rolled-back voter may have forgotten a later term.
	if !quorum || g.acks.rolledBack(other) || g.leading.Load() != term || !in.leadsIn(term) {
		return nil, false
	}
	return g.cfg.ReadIndexNote(dst, term)
}

// readIndex answers another replica's query, without blocking.
//
// The index includes an entry that is being applied, because the leader's own readers may have seen
// a part of it. The answer must not be sent before the rest has been applied, or a follower's readers
// could see that first.
func (g *Group) readIndex(q *readIndexQuery) (a readIndexAnswer) {
	if !q.follower {
		return readIndexAnswer{ok: g.current.Load() != nil && g.AtTerm(q.term)}
	}
	g.pacer.reading()
	if a.note, a.ok = g.leadsWith(nil, q.from, q.term); a.ok {
		a.index = max(g.machine.applying.Load(), g.Applied())
	}
	return a
}

// commitThrough blocks until this follower has applied an entry that its leader reports as
// committed.
//
// Raft's leader announces a commit with its next entry, or after CommitTimeout. So this gives the
// replica's own raft the empty AppendEntries request that the leader would send then.
func (g *Group) commitThrough(ctx context.Context, leader raft.ServerID, entry logPosition) error {
	in := g.current.Load()
	for in.raft.CommitIndex() < entry.index {
		appended := in.appended.Changed()
		var stored raft.Log
		if in.log.GetLog(entry.index, &stored) == nil && stored.Term == entry.term {
			in.trans.announceCommit(leader, entry)
			break
		}
		select {
		case <-appended:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return g.WaitApplied(ctx, entry.index)
}

// limitCommit lowers the commit index of a request to just before the first command that this
// leader has not applied. Otherwise a follower could show a write that a later read from the leader
// still misses.
func (t *raftTransport) limitCommit(args *raft.AppendEntriesRequest) {
	var entry raft.Log
	for index := t.applied() + 1; index <= args.LeaderCommitIndex; index++ {
		if t.log.GetLog(index, &entry) != nil || entry.Type == raft.LogCommand {
			args.LeaderCommitIndex = index - 1
			return
		}
	}
}
