package replica

import (
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// raftTransport adapts a GroupTransport for raft. It maps server ids to member addresses, and
// tracks the followers' progress from their replies.
type raftTransport struct {
	*GroupTransport
	self    raft.ServerAddress
	acks    *ackTracker
	pacer   *appendPacer
	log     alignedLog
	timing  Timing
	applied func() uint64 // Group.Applied
	// rolledBack is called when a follower is found to be rolled back. It must not block.
	rolledBack func(raft.ServerID)
	instance   atomic.Pointer[instance] // nil until raft has started
	// stalled maps a server id to the term in which a leadership transfer to it failed. The key is
	// deleted when that voter accepts entries again.
	stalled sync.Map
	// learners maps a server id to the *learnerCatchUp of a learner that is catching up.
	learners sync.Map

	mu       sync.Mutex
	contacts map[raft.ServerID]followerContact // at most one per current or former replica
}

// followerContact describes a follower's last reply.
type followerContact struct {
	sent, at time.Time // when the request was sent and the reply received
	last     uint64    // the follower's last log index
	lag      uint64    // entries behind the leader's log as of sending the request
}

var (
	_ raft.WithPreVote = (*raftTransport)(nil)
	_ raft.WithClose   = (*raftTransport)(nil)
)

func newRaftTransport(e *GroupTransport, g *Group) *raftTransport {
	return &raftTransport{
		GroupTransport: e, self: g.cfg.Self.raftAddress(), acks: g.acks, log: g.cfg.Storage.log, timing: g.cfg.Timing, rolledBack: g.foundRolledBack,
		pacer: &g.pacer, applied: g.Applied, contacts: make(map[raft.ServerID]followerContact),
	}
}

// member returns the address of the Transport that holds a replica.
func member(id raft.ServerID) raft.ServerAddress { return raft.ServerAddress(serverID(id).Member) }

// LocalAddr returns this replica's server id.
func (t *raftTransport) LocalAddr() raft.ServerAddress { return t.self }

// appendRetryPause is the delay before entries are resent.
const appendRetryPause = 20 * time.Millisecond

// AppendEntries sends a heartbeat, or entries that are not pipelined.
//
// Entries are retried at a fixed interval until they arrive, as long as this replica leads and the
// follower is in the group. Raft's own exponential backoff grows to ten seconds, during which it
// would not notice that the follower is back. If another follower failed in that time, nothing
// could commit although a quorum is available.
func (t *raftTransport) AppendEntries(id raft.ServerID, _ raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if isHeartbeat(args) {
		if c, ok := t.contact(id); ok {
			select {
			case <-time.After(untilBeat(time.Now(), c.sent, t.timing.Heartbeat)):
			case <-t.ctx.Done():
			}
		}
		return t.append(id, args, resp)
	}
	for {
		err := t.appendAll(id, args, resp)
		if err == nil {
			return nil
		}
		select {
		case <-time.After(appendRetryPause):
		case <-t.ctx.Done():
			return err
		}
		if in := t.instance.Load(); in == nil || !in.replicatesTo(id, args.Term) {
			return err
		}
	}
}

// append sends one request and records the follower's progress. Every follower gets several
// heartbeats per heartbeat timeout, so their replies are enough to keep that record current.
func (t *raftTransport) append(id raft.ServerID, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	var ours uint64
	if in := t.instance.Load(); in != nil {
		ours = in.raft.LastIndex()
	}
	t.limitCommit(args)
	floor, err := t.acks.floor(id, args)
	if err != nil {
		return err
	}
	var answer raft.AppendEntriesResponse
	sent := time.Now()
	if err := t.GroupTransport.AppendEntries(id, member(id), args, &answer); err != nil {
		t.forgetContact(id)
		return err
	}
	if err := t.validateReply(id, floor, args, &answer); err != nil {
		return err
	}
	*resp = answer
	if resp.Term <= args.Term {
		t.mu.Lock()
		t.contacts[id] = followerContact{sent: sent, at: time.Now(), last: resp.LastLog, lag: ours - min(ours, resp.LastLog)}
		t.mu.Unlock()
	}
	return nil
}

// forgetContact drops the record of a follower that has become unreachable. Transferring the
// leadership to a follower that has just died would leave the group without a leader.
func (t *raftTransport) forgetContact(id raft.ServerID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.contacts, id)
}

// validateReply decides whether raft may count a reply. It holds an acknowledgement back until this
// replica's own disk has the entries: see leaderLog.
func (t *raftTransport) validateReply(id raft.ServerID, floor uint64, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	found, err := t.acks.validate(id, floor, args, resp)
	if found {
		t.rolledBack(id)
	}
	if err != nil || !resp.Success || isHeartbeat(args) {
		return err
	}
	t.stalled.Delete(id)
	end := args.PrevLogEntry + uint64(len(args.Entries))
	t.pacer.acknowledged(id, args.Term, end)
	return t.log.awaitSync(t.ctx, end)
}

// AppendEntriesPipeline returns a replication pipeline that validates replies, skips redundant
// requests, and pauses while its follower is not needed for a quorum.
func (t *raftTransport) AppendEntriesPipeline(id raft.ServerID, _ raft.ServerAddress) (raft.AppendPipeline, error) {
	p, err := t.GroupTransport.pipeline(id, member(id))
	if err != nil {
		return nil, err
	}
	p.floor = func(args *raft.AppendEntriesRequest) (uint64, error) { return t.acks.floor(id, args) }
	p.validate = func(floor uint64, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
		return t.validateReply(id, floor, args, resp)
	}
	p.afterEntries = func(end uint64) { t.pacer.pause(p.ctx, id, end, t.log) }
	var last lastSent
	p.shouldSkip = func(args *raft.AppendEntriesRequest) bool {
		t.limitCommit(args) // first, so that a commit that is held back is not recorded as sent
		if _, there := t.contact(id); !there {
			last = lastSent{} // send the request, so that the pipeline breaks if the follower is gone
		}
		longest := maxResendTimeouts * t.timing.CommitTimeout
		if !last.shouldSkip(args, time.Now(), longest) {
			return false
		}
		if !last.isIdle(longest) || len(p.slots) > 0 || !t.awaitResend(p.ctx, id, args, last.at.Add(longest)) {
			return true
		}
		last.at = time.Now()
		return false
	}
	return p, nil
}

// RequestVote asks for a vote.
func (t *raftTransport) RequestVote(id raft.ServerID, _ raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	return t.GroupTransport.RequestVote(id, member(id), args, resp)
}

// RequestPreVote asks for a pre-vote.
func (t *raftTransport) RequestPreVote(id raft.ServerID, _ raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	return t.GroupTransport.RequestPreVote(id, member(id), args, resp)
}

// InstallSnapshot streams a snapshot.
func (t *raftTransport) InstallSnapshot(id raft.ServerID, _ raft.ServerAddress, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	return t.GroupTransport.InstallSnapshot(id, member(id), args, resp, data)
}

// TimeoutNow tells a follower to campaign immediately.
func (t *raftTransport) TimeoutNow(id raft.ServerID, _ raft.ServerAddress, args *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse) error {
	return t.GroupTransport.TimeoutNow(id, member(id), args, resp)
}

// contact returns the record of a follower's last reply, if there is one.
func (t *raftTransport) contact(id raft.ServerID) (followerContact, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	c, ok := t.contacts[id]
	return c, ok
}
