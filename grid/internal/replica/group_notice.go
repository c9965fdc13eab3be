package replica

import (
	"context"
	"encoding/binary"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/spacegrid/spacegrid/internal/network/wire"
)

// Commit notices give read-your-writes on a follower without a request to the leader. Raft tells a follower of a
// commit only with the next entry, so the follower is usually behind a command that its own member has just had
// acknowledged. The leader therefore adds its applied position to that reply, and the follower applies its log up to
// there before the member reads from it again.
//
// Such reads are not linearizable. They are for callers that validate them later.

// commitNotice is a position that a leader has applied.
type commitNotice struct {
	leader raft.ServerID
	at     logPosition

	once    sync.Once
	done    chan struct{} // closed after reached is set
	reached bool
}

// AppendCommitNotice appends what [Group.NoteCommit] takes on another replica. It appends nothing unless this
// replica leads, and does not block.
func (g *Group) AppendCommitNotice(dst []byte) []byte {
	// A leader never replaces its own entries. So if it still leads, an entry of its term at this index is the applied one.
	term := g.leading.Load()
	index, in := g.Applied(), g.current.Load()
	if in == nil || !in.leadsIn(term) {
		return dst
	}
	dst = wire.AppendString(dst, string(g.cfg.Self.raftID()))
	return binary.AppendUvarint(binary.AppendUvarint(dst, term), index)
}

// NoteCommit tells this replica how far its leader has applied the log, for the next [Group.CatchUp]. It ignores a
// notice that is empty, malformed or out of date, and does not block.
func (g *Group) NoteCommit(notice []byte) {
	p := wire.NewParser(notice)
	leader, at := p.Bytes(len(notice)), logPosition{p.Uvarint(), p.Uvarint()}
	if p.End() != nil || g.Applied() >= at.index {
		return
	}
	next := &commitNotice{leader: raft.ServerID(leader), at: at, done: make(chan struct{})}
	for {
		last := g.reads.notice.Load()
		if last != nil && last.at.index >= at.index || g.reads.notice.CompareAndSwap(last, next) {
			return
		}
	}
}

// CatchUp blocks until this replica has applied every notice that NoteCommit had been given before the call. It
// returns false if that takes too long, if the leader has changed, or if ctx ends. The caller should then read from
// the leader. After a failure, it returns false immediately for a while.
func (g *Group) CatchUp(ctx context.Context) bool {
	n := g.reads.notice.Load()
	if n == nil || g.Applied() >= n.at.index {
		return true
	}
	if until := g.reads.behindUntil.Load(); until != nil && time.Until(*until) > 0 {
		return false
	}
	first := false
	if n.once.Do(func() { first = true }); first {
		n.reached = g.reach(n)
		close(n.done)
	}
	select {
	case <-n.done:
		return n.reached
	case <-ctx.Done():
		return false
	}
}

// reach applies the log up to a notice, on behalf of all readers that wait for it.
func (g *Group) reach(n *commitNotice) bool {
	in := g.current.Load()
	if _, leader := in.raft.LeaderWithID(); leader != n.leader || !g.AtTerm(n.at.term) {
		return false
	}
	if in.raft.LastIndex() < n.at.index {
		g.reportReaders(n)
	}
	ctx, cancel := context.WithTimeout(context.Background(), minReadIndexTimeout)
	defer cancel()
	if g.commitThrough(ctx, n.leader, n.at) != nil {
		g.reads.behindUntil.Store(new(time.Now().Add(readPause(minReadIndexTimeout))))
		return false
	}
	return true
}
