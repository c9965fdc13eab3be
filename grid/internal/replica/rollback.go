package replica

import (
	"errors"
	"fmt"
	"sync"

	"github.com/hashicorp/raft"
)

// errRolledBack stops replication to a follower that has lost entries it had acknowledged. Callers
// of the Group never see it; raft treats the follower as unreachable.
var errRolledBack = errors.New("replica: the follower has lost entries that it had acknowledged")

// ackTracker detects followers whose disk was rolled back to an older copy. It records the highest
// index that each follower has acknowledged to this leader. A follower that later reports a shorter
// log has lost acknowledged entries.
//
// There are no false positives. A follower acknowledges an entry only when it is durable, or held
// in the memory of a process that never returns under the same server id. An acknowledgement in a
// term means that the follower's log matches the leader's up to that index, since conflicting
// suffixes are truncated first. Within that term the follower accepts entries only from that
// leader, whose log only grows, so nothing more is truncated. A later term may truncate entries
// that were acknowledged but not committed, so a reply is only validated against acknowledgements
// from its own term. A snapshot counts as the log that it replaces, so taking or installing one
// never moves the end of a log back. Reordered replies are harmless, because a reply is validated
// against what had been acknowledged when its request was sent.
//
// Some rollbacks go undetected:
//
//   - A new leader has no records, and a re-elected leader starts over. It has to: it can only
//     change the membership after a quorum has acknowledged an entry in its term, so a leader in a
//     group of two that kept ignoring the other replica would wait forever.
//   - If the only replica that saw the acknowledgement dies before the follower replies to it
//     again, the follower is caught up like any lagging replica. An entry that only those two had
//     is lost with the leader.
//   - A rolled-back follower that has acknowledged nothing to this replica since the copy was made
//     appears to have lost nothing, but it may have forgotten a vote.
//   - A quorum that is rolled back together elects a leader among itself, and the other replicas
//     follow that leader.
//
// A follower stays flagged until it is removed from the group. The same replica may then be added
// again. As a learner it does not count until it has caught up, including the entries of the
// current term, and from then on its log makes it reject any candidate that could have used a
// second vote from it.
type ackTracker struct {
	mu sync.Mutex
	by map[raft.ServerID]*followerAck // at most one per current or former replica
}

type followerAck struct {
	term  uint64 // the term that the other fields refer to
	index uint64 // highest acknowledged index
	lost  bool   // rolled back
}

func newAckTracker() *ackTracker {
	return &ackTracker{by: make(map[raft.ServerID]*followerAck)}
}

// floor returns the minimum last index that the follower must report in reply to args, which is
// about to be sent. It fails for a rolled-back follower unless args is a heartbeat. Heartbeats
// continue so that the leader stays in office until the follower is removed.
func (a *ackTracker) floor(id raft.ServerID, args *raft.AppendEntriesRequest) (uint64, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	k := a.by[id]
	switch {
	case k == nil || k.term != args.Term:
		return 0, nil
	case k.lost && !isHeartbeat(args):
		return 0, fmt.Errorf("%w: %s", errRolledBack, id)
	}
	return k.index, nil
}

// validate checks a reply against the floor of its request, before raft sees the reply. It fails if
// the reply must not count. found is set when the rollback is first detected.
func (a *ackTracker) validate(id raft.ServerID, floor uint64, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (found bool, err error) {
	if resp.Term != args.Term {
		// The follower is at a later term, so this replica has been deposed and raft will not count
		// the reply.
		return false, nil
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	k := a.by[id]
	if k == nil {
		k = &followerAck{}
		a.by[id] = k
	}
	if k.term > args.Term {
		return false, nil // reply from an earlier leadership
	}
	if k.term < args.Term {
		*k = followerAck{term: args.Term}
	}
	if resp.LastLog < floor && !k.lost {
		k.lost, found = true, true
	}
	if isHeartbeat(args) {
		return found, nil
	}
	if k.lost {
		return found, fmt.Errorf("%w: %s had %d entries and has %d", errRolledBack, id, floor, resp.LastLog)
	}
	if resp.Success {
		k.index = max(k.index, args.PrevLogEntry+uint64(len(args.Entries)))
	}
	return false, nil
}

// rolledBack reports whether a follower has lost acknowledged entries.
func (a *ackTracker) rolledBack(id raft.ServerID) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	k := a.by[id]
	return k != nil && k.lost
}

// forget drops the record of a replica that has left the group.
func (a *ackTracker) forget(id raft.ServerID) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.by, id)
}

// RolledBack reports whether a replica has lost entries that it had acknowledged to this replica as
// leader. Its acknowledgements are ignored, but its vote still counts until it is removed. The
// leader's owner should call Remove immediately, which also clears the flag.
func (g *Group) RolledBack(id ServerID) bool { return g.acks.rolledBack(id.raftID()) }

// foundRolledBack is called once when a replica is found to be rolled back.
func (g *Group) foundRolledBack(id raft.ServerID) {
	g.cfg.Logger.Error("a replica has lost entries that it had acknowledged: its disk was rolled back; it does not count any more", "replica", string(id))
	if g.cfg.OnRolledBack != nil {
		g.cfg.OnRolledBack()
	}
}
