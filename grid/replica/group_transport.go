package replica

import (
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// raftTransport is the GroupTransport as raft sees it: addresses are server ids, and
// replies tell how far the followers are.
type raftTransport struct {
	*GroupTransport
	self   raft.ServerAddress
	acks   *ackTracker
	log    alignedLog
	timing Timing
	// rolledBack is told of a follower that is found to be so; it must not block.
	rolledBack func(raft.ServerID)
	instance   atomic.Pointer[instance] // nil until raft has started
	// stalled has, by server id, the term in which a transfer has failed, until that voter takes entries.
	stalled sync.Map
	// learners has, by server id, the *learning of those who are being brought up to date.
	learners sync.Map

	mu       sync.Mutex
	contacts map[raft.ServerID]followerContact // at most the group's replicas, past ones included
}

// followerContact is what a follower's last reply has told.
type followerContact struct {
	sent, at time.Time // the request, and the reply
	last     uint64    // where its log ends
	lag      uint64    // entries by which that is behind ours at the sending of the request
}

var (
	_ raft.WithPreVote = (*raftTransport)(nil)
	_ raft.WithClose   = (*raftTransport)(nil)
)

func newRaftTransport(e *GroupTransport, g *Group) *raftTransport {
	return &raftTransport{
		GroupTransport: e, self: g.cfg.Self.raftAddress(), acks: g.acks, log: g.cfg.Storage.log, timing: g.cfg.Timing, rolledBack: g.foundRolledBack,
		contacts: make(map[raft.ServerID]followerContact),
	}
}

// member returns the address of the Transport that holds a replica.
func member(id raft.ServerID) raft.ServerAddress { return raft.ServerAddress(serverID(id).Member) }

// LocalAddr returns this replica's server id.
func (t *raftTransport) LocalAddr() raft.ServerAddress { return t.self }

// appendRetryPause is the pause before entries are sent again.
const appendRetryPause = 20 * time.Millisecond

// AppendEntries sends a heartbeat, or entries that are not pipelined.
//
// Entries are sent until they arrive, for as long as this replica leads and the other one
// belongs to the group. Raft would wait for longer after each failure, for ten seconds in
// the end, and would not notice that a follower is back: were another one lost meanwhile,
// nothing could be agreed on, though there is a majority.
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

// append sends once. Every follower gets a heartbeat several times in a heartbeat
// timeout, so that its replies are enough to follow it.
func (t *raftTransport) append(id raft.ServerID, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	var ours uint64
	if in := t.instance.Load(); in != nil {
		ours = in.raft.LastIndex()
	}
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

// forgetContact forgets what a follower has told when it is not reached any more: a leader that
// handed over to one that has just died would leave the group without any.
func (t *raftTransport) forgetContact(id raft.ServerID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.contacts, id)
}

// validateReply decides whether an answer may count. An acknowledgement waits for this replica's own disk:
// see leaderLog.
func (t *raftTransport) validateReply(id raft.ServerID, floor uint64, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	found, err := t.acks.validate(id, floor, args, resp)
	if found {
		t.rolledBack(id)
	}
	if err != nil || !resp.Success || isHeartbeat(args) {
		return err
	}
	t.stalled.Delete(id)
	return t.log.awaitSync(t.ctx, args.PrevLogEntry+uint64(len(args.Entries)))
}

// AppendEntriesPipeline returns a pipeline of entries.
func (t *raftTransport) AppendEntriesPipeline(id raft.ServerID, _ raft.ServerAddress) (raft.AppendPipeline, error) {
	p, err := t.GroupTransport.pipeline(id, member(id))
	if err != nil {
		return nil, err
	}
	p.floor = func(args *raft.AppendEntriesRequest) (uint64, error) { return t.acks.floor(id, args) }
	p.validate = func(floor uint64, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
		return t.validateReply(id, floor, args, resp)
	}
	var last lastSent
	p.shouldSkip = func(args *raft.AppendEntriesRequest) bool {
		if _, there := t.contact(id); !there {
			last = lastSent{} // it is to break the pipeline, if the follower is gone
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

// RequestPreVote asks whether a vote would be given.
func (t *raftTransport) RequestPreVote(id raft.ServerID, _ raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	return t.GroupTransport.RequestPreVote(id, member(id), args, resp)
}

// InstallSnapshot streams a snapshot.
func (t *raftTransport) InstallSnapshot(id raft.ServerID, _ raft.ServerAddress, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	return t.GroupTransport.InstallSnapshot(id, member(id), args, resp, data)
}

// TimeoutNow tells a follower to stand for election.
func (t *raftTransport) TimeoutNow(id raft.ServerID, _ raft.ServerAddress, args *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse) error {
	return t.GroupTransport.TimeoutNow(id, member(id), args, resp)
}

// contact returns what was last heard of a follower, if anything.
func (t *raftTransport) contact(id raft.ServerID) (followerContact, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	c, ok := t.contacts[id]
	return c, ok
}
