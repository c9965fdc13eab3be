package replica

import (
	"fmt"
	"time"

	"github.com/hashicorp/raft"
)

// Role is a replica's current raft role.
type Role uint8

// The roles.
const (
	Follower Role = iota + 1
	Candidate
	Leader
	Closed
)

// String returns the name of the role.
func (r Role) String() string {
	switch r {
	case Follower:
		return "follower"
	case Candidate:
		return "candidate"
	case Leader:
		return "leader"
	case Closed:
		return "closed"
	}
	return fmt.Sprintf("Role(%d)", uint8(r))
}

func roleOf(s raft.RaftState) Role {
	switch s {
	case raft.Leader:
		return Leader
	case raft.Candidate:
		return Candidate
	case raft.Shutdown:
		return Closed
	}
	return Follower
}

// GroupStatus is one replica's view of its group at one moment.
type GroupStatus struct {
	Role   Role
	Term   uint64
	Leader ServerID // zero while unknown
	// Serving is set if this replica leads and has applied everything that earlier leaders
	// acknowledged.
	Serving bool

	Applied  uint64 // last index applied to the state machine
	Last     uint64 // last index of the log
	Snapshot uint64 // last index in the newest snapshot, 0 if none
	LogBytes int64  // approximate bytes of log applied since that snapshot

	Waiting   int    // commands in the proposal queue
	Elections uint64 // campaigns of this replica since OpenGroup
	Early     uint64 // early campaigns that it requested because the leader was lost
	Restarts  uint64 // raft restarts after a snapshot since OpenGroup

	// Appending is how long the current log append has been waiting for the disk, 0 if there is
	// none.
	Appending time.Duration

	Members []GroupMember
}

// GroupMember is one replica in GroupStatus.
type GroupMember struct {
	ID    ServerID
	Voter bool
	// Heard is the age of the replica's last reply, and Lag is the number of entries that it was
	// behind at that time. Only the leader tracks them. Heard is negative if unknown, which
	// includes the leader's own row.
	Heard time.Duration
	Lag   uint64
}

// Status returns the replica's view of the group.
func (g *Group) Status() GroupStatus {
	in := g.current.Load()
	_, serving := g.Leading()
	s := GroupStatus{
		Role: roleOf(in.raft.State()), Term: in.raft.CurrentTerm(), Leader: in.leader(), Serving: serving,
		Applied: g.Applied(), Last: in.raft.LastIndex(),
		Snapshot: g.machine.covered.Load(), LogBytes: g.machine.logBytes.Load(),
		Waiting: g.queue.len(), Elections: g.elections.Load(), Early: g.earlyCampaigns.Load(), Restarts: g.restarts.Load(),
	}
	if since := in.log.appendingSince(); !since.IsZero() {
		s.Appending = time.Since(since)
	}
	for _, server := range in.servers() {
		m := GroupMember{ID: serverID(server.ID), Voter: server.Suffrage == raft.Voter, Heard: -1}
		if c, ok := in.trans.contact(server.ID); ok && s.Role == Leader {
			m.Heard, m.Lag = time.Since(c.at), c.lag
		}
		s.Members = append(s.Members, m)
	}
	return s
}

// Leader returns the leader as known to this replica, and the current term. ok is false if no
// leader is known.
func (g *Group) Leader() (leader ServerID, term uint64, ok bool) {
	in := g.current.Load()
	term = in.raft.CurrentTerm()
	leader = in.leader()
	return leader, term, leader != ServerID{}
}

// Leading returns the term in which this replica leads. ok is false unless it leads and has applied
// everything that earlier leaders acknowledged. For a linearizable read, call Leading before the
// read and pass the term to Confirm after it.
func (g *Group) Leading() (term uint64, ok bool) {
	term = g.leading.Load()
	return term, term != 0 && g.current.Load().leadsIn(term)
}
