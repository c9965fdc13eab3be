package replica

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/spacegrid/spacegrid/internal/sys/wake"
)

// leadsBuffer is the number of leadership notifications that raft can send before it blocks. Each
// one takes an election.
const leadsBuffer = 64

// instance is one raft instance. A Group uses several in turn, because raft must be restarted after
// Found and after some snapshots.
//
// Raft does not resolve pending futures when it shuts down, so a goroutine waiting for one would
// block forever. Futures are therefore only used between acquire and release, and stop waits for
// all users before it shuts raft down.
type instance struct {
	raft   *raft.Raft
	trans  *raftTransport
	log    alignedLog
	stable *termStore
	// heartbeat is Timing.Heartbeat.
	heartbeat time.Duration
	// leads and changed wake the run loop, which then reads raft's state itself.
	leads   chan bool
	changed chan struct{}
	// appended is signaled when the log has grown.
	appended wake.Notifier
	// ready is closed once raft is set. Raft's goroutines start before NewRaft returns.
	ready chan struct{}

	mu struct {
		sync.Mutex
		ending bool
	}
	users sync.WaitGroup // goroutines between acquire and release
}

// openInstance starts raft on g's storage. It restores the state machine from the newest snapshot,
// unless that snapshot is at index held, whose state the state machine already has. held is 0 if it
// has none.
func (g *Group) openInstance(held uint64) (*instance, error) {
	s := &g.cfg.Storage
	index, term, err := s.newest()
	if err != nil {
		return nil, fmt.Errorf("replica: group %d: look for the newest snapshot: %w", g.cfg.ID, err)
	}
	emptied, err := AlignLog(s.log, index, term)
	if err != nil {
		return nil, err
	}
	if emptied {
		g.cfg.Logger.Info("log emptied behind a snapshot", "snapshot", index)
	}
	in := &instance{
		log: s.log, heartbeat: g.cfg.Timing.Heartbeat, leads: make(chan bool, leadsBuffer), changed: make(chan struct{}, 1), ready: make(chan struct{}),
	}
	in.stable = newTermStore(s.stable)
	endpoint, err := g.cfg.Transport.Group(GroupTransportConfig{
		ID: g.cfg.ID, Self: g.cfg.Self.raftID(),
		LastIndex:           in.lastIndex,
		OnSnapshotInstalled: g.snapshotInstalled,
		onGone:              func(member raft.ServerAddress) { g.postHint(leaderHint{gone: member}) },
		onLossReport:        func(t leaderLossReport) { g.postHint(leaderHint{report: t}) },
		onVoteRefused:       func(c candidateInfo) { g.postHint(leaderHint{refused: &c}) },
		awaitDurable:        in.awaitDurable,
		follows:             in.follows,
		mute:                in.diskHung,
		declinesTransfer:    g.machine.replaying.Load,
		group:               g,
	})
	if err != nil {
		return nil, err
	}
	in.trans = newRaftTransport(endpoint, g)
	last, err := s.log.LastIndex()
	if err != nil {
		return nil, errors.Join(err, endpoint.Close())
	}
	g.machine.lastAtStart.Store(last)
	config := g.cfg.raftConfig(in.leads)
	config.NoSnapshotRestoreOnStart = held != 0 && held == index
	err = g.machine.whileStarting(func() (err error) {
		in.raft, err = raft.NewRaft(config, g.machine, in.raftLog(), in.stable, s.snapshots, in.trans)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("replica: group %d: start raft: %w", g.cfg.ID, errors.Join(err, endpoint.Close()))
	}
	close(in.ready)
	in.trans.instance.Store(in)
	in.raft.RegisterObserver(raft.NewObserver(nil, false, func(o *raft.Observation) bool {
		if o.Data == raft.Candidate {
			g.elections.Add(1)
		}
		signal(in.changed) // the role or the leader may have changed; a spurious wakeup is harmless
		return false
	}))
	signal(in.changed)
	return in, nil
}

// lastIndex returns the last index of raft's log. It is called from raft's main goroutine.
func (in *instance) lastIndex() uint64 {
	<-in.ready
	return in.raft.LastIndex()
}

// follows reports whether the replica follows leader in term, and returns its last log index. It
// does not block.
func (in *instance) follows(leader raft.ServerID, term uint64) (last uint64, ok bool) {
	select {
	case <-in.ready:
	default:
		return 0, false
	}
	_, id := in.raft.LeaderWithID()
	return in.raft.LastIndex(), id == leader && in.raft.CurrentTerm() == term && in.raft.State() == raft.Follower
}

// acquire registers a user of the instance, and returns false if the instance is stopping. The
// caller must call release if and only if it returns true.
func (in *instance) acquire() bool {
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.mu.ending {
		return false
	}
	in.users.Add(1)
	return true
}

func (in *instance) release() { in.users.Done() }

// stop waits for all users and shuts raft down. Operations in flight get up to grace to succeed.
// After that, stop closes the transport, which makes raft step down and resolve their futures.
func (in *instance) stop(grace time.Duration) error {
	in.mu.Lock()
	in.mu.ending = true
	in.mu.Unlock()
	unused := make(chan struct{})
	go func() {
		in.users.Wait()
		close(unused)
	}()
	timer := time.NewTimer(grace)
	defer timer.Stop()
	select {
	case <-unused:
	case <-timer.C:
		// Closing only unblocks the users, so its error is irrelevant.
		_ = in.trans.Close()
		<-unused
	}
	err := in.raft.Shutdown().Error()
	_ = in.log.awaitSync(context.Background(), math.MaxUint64) // the storage reports its own failures
	return err
}

// goFuture calls start on a new goroutine and returns a channel for the future's result. The caller
// has acquired the instance. goFuture releases it once raft has resolved the future, even if the
// caller has stopped waiting.
func (in *instance) goFuture(start func(*raft.Raft) raft.Future) <-chan error {
	answer := make(chan error, 1)
	go func() { // stop waits for it
		defer in.release()
		answer <- start(in.raft).Error()
	}()
	return answer
}

// leadsIn reports whether raft currently leads in term and its disk is not hung.
func (in *instance) leadsIn(term uint64) bool {
	return in.raft.State() == raft.Leader && in.raft.CurrentTerm() == term && !in.diskHung()
}

// replicatesTo reports whether raft leads in term and replicates its log to replica id.
func (in *instance) replicatesTo(id raft.ServerID, term uint64) bool {
	return in.leadsIn(term) && slices.ContainsFunc(in.servers(), func(s raft.Server) bool { return s.ID == id })
}

// leader returns the leader as known to this replica.
func (in *instance) leader() ServerID {
	_, id := in.raft.LeaderWithID()
	return serverID(id)
}

// notLeader returns a NotLeaderError with the current leader as its hint.
func (in *instance) notLeader() error { return &NotLeaderError{Leader: in.leader()} }

// servers returns the group's replicas as known to this replica. The caller must not modify the
// result.
func (in *instance) servers() []raft.Server {
	return in.raft.GetConfiguration().Configuration().Servers
}

// isVoter reports whether replica id is a voter.
func (in *instance) isVoter(id ServerID) bool { return slices.Contains(in.voters(), id.raftID()) }

// voters returns the ids of the voters.
func (in *instance) voters() (ids []raft.ServerID) {
	for _, s := range in.servers() {
		if s.Suffrage == raft.Voter {
			ids = append(ids, s.ID)
		}
	}
	return ids
}
