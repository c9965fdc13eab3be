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

	"github.com/spacegrid/spacegrid/internal/wake"
)

// leadsBuffer is how many changes of leadership raft may tell before it waits
// for us. Each takes an election.
const leadsBuffer = 64

// instance is one raft instance. A Group goes through several: raft must be
// started anew after some snapshots, and after Found.
//
// Raft drops answers when it shuts down: whoever then waits for a future waits
// for ever. So everybody who uses a future does so between begin and end, and
// stop lets all of them have their answers before it shuts raft down.
type instance struct {
	raft   *raft.Raft
	trans  *raftTransport
	log    alignedLog
	stable *termStore
	// heartbeat is Timing.Heartbeat.
	heartbeat time.Duration
	// leads and changed wake the group's goroutine, which then looks for itself.
	leads   chan bool
	changed chan struct{}
	// appended is rung when the log has grown.
	appended wake.Bell
	// ready is closed when raft is set: raft's goroutines run before NewRaft returns.
	ready chan struct{}

	mu struct {
		sync.Mutex
		ending bool
	}
	users sync.WaitGroup // between begin and end
}

// openInstance starts raft over g's storage. The state machine is restored from
// the newest snapshot, unless that is the one at index held, whose state it has
// already; 0 for none.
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
		signal(in.changed) // in the role or in who leads; anything else does no harm
		return false
	}))
	signal(in.changed)
	return in, nil
}

// lastIndex returns where raft's log ends. It is called from raft's own
// goroutine.
func (in *instance) lastIndex() uint64 {
	<-in.ready
	return in.raft.LastIndex()
}

// follows tells whether the replica follows a leader in a term, and where its log ends.
// It does not wait.
func (in *instance) follows(leader raft.ServerID, term uint64) (last uint64, ok bool) {
	select {
	case <-in.ready:
	default:
		return 0, false
	}
	_, id := in.raft.LeaderWithID()
	return in.raft.LastIndex(), id == leader && in.raft.CurrentTerm() == term && in.raft.State() == raft.Follower
}

// acquire takes part in the instance, unless it is ending. The caller calls end
// if and only if begin is true.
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

// stop shuts raft down and waits for everybody who uses it. What is in progress
// has up to grace to succeed; then the transport closes, on which raft steps
// down and answers.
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
		// It only ends waiting; its error has no reader.
		_ = in.trans.Close()
		<-unused
	}
	err := in.raft.Shutdown().Error()
	_ = in.log.awaitSync(context.Background(), math.MaxUint64) // the storage tells of its own failure
	return err
}

// goFuture returns where the answer to what start begins will be. The caller has called begin;
// end is called when raft has answered, whether or not anybody still waits.
func (in *instance) goFuture(start func(*raft.Raft) raft.Future) <-chan error {
	answer := make(chan error, 1)
	go func() { // stop waits for it
		defer in.release()
		answer <- start(in.raft).Error()
	}()
	return answer
}

// leadsIn tells whether raft leads in term at this moment, and can.
func (in *instance) leadsIn(term uint64) bool {
	return in.raft.State() == raft.Leader && in.raft.CurrentTerm() == term && !in.diskHung()
}

// replicatesTo tells whether raft leads in term and sends what it logs to a replica.
func (in *instance) replicatesTo(id raft.ServerID, term uint64) bool {
	return in.leadsIn(term) && slices.ContainsFunc(in.servers(), func(s raft.Server) bool { return s.ID == id })
}

// leader returns who leads as far as this replica knows.
func (in *instance) leader() ServerID {
	_, id := in.raft.LeaderWithID()
	return serverID(id)
}

// notLeader returns the error for what has to be asked of the leader.
func (in *instance) notLeader() error { return &NotLeaderError{Leader: in.leader()} }

// servers returns the group's replicas as this one knows them. The caller must
// not change them.
func (in *instance) servers() []raft.Server {
	return in.raft.GetConfiguration().Configuration().Servers
}

// isVoter tells whether a replica has a vote.
func (in *instance) isVoter(id ServerID) bool { return slices.Contains(in.voters(), id.raftID()) }

// voters returns the ids of those who vote.
func (in *instance) voters() (ids []raft.ServerID) {
	for _, s := range in.servers() {
		if s.Suffrage == raft.Voter {
			ids = append(ids, s.ID)
		}
	}
	return ids
}
