package replica

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// Group is this member's replica of one raft group.
//
// It runs a raft instance on top of its storage, and replaces the instance when raft needs a
// restart. Callers only notice a restart because the replica briefly has no leader.
//
// A Group has two long-lived goroutines. The run loop (run) owns the instance and notifies the
// Observer. The proposer (propose) batches queued commands into log entries and delivers their
// results. Everything else runs on the goroutines of callers or of raft.
type Group struct {
	cfg     GroupConfig
	machine *raftFSM
	queue   *proposalQueue
	confirm *quorumChecker
	reads   followerReads
	acks    *ackTracker // outlives raft restarts
	pacer   appendPacer

	current atomic.Pointer[instance]
	// leading is the term in which this replica leads and has applied everything acknowledged by
	// earlier leaders, or 0. It may briefly lag behind raft.
	leading        atomic.Uint64
	elections      atomic.Uint64
	restarts       atomic.Uint64
	earlyCampaigns atomic.Uint64

	singleVoter chan singleVoterState // one slot, used as a lock: the holder may change the value and open the fast path
	requests    chan loopRequest      // read by run
	restart     chan struct{}         // one slot; requests a new raft instance
	installed   atomic.Uint64         // index of the snapshot that requires the restart
	barriers    chan barrierResult    // read by run
	hints       chan leaderHint       // read by run; holds at most maxHints

	stop   chan struct{} // closed by Close
	closed sync.Once
	err    error          // error from stopping the last instance; set by run
	wg     sync.WaitGroup // run, propose and the quorumChecker's goroutines
}

// loopRequest asks the run loop to perform an operation that replaces the raft instance.
type loopRequest struct {
	do   func() error
	done chan<- error // one slot
}

// OpenGroup starts a replica. If the storage has state, it restores the state machine from the
// newest snapshot and replays the log after it; part of the log may only be applied once a leader
// is known. With empty storage, the replica waits until a leader adds it or Found is called.
//
// OpenGroup blocks while it reads the snapshot. It returns ErrStateLost, ErrOtherIncarnation,
// ErrLogHole, ErrCorrupt or an error from the storage.
func OpenGroup(cfg GroupConfig) (*Group, error) {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return nil, err
	}
	if err := cfg.Storage.claim(cfg.Self); err != nil {
		return nil, err
	}
	g := &Group{
		cfg:         cfg,
		queue:       newProposalQueue(),
		acks:        newAckTracker(),
		singleVoter: make(chan singleVoterState, 1),
		requests:    make(chan loopRequest),
		restart:     make(chan struct{}, 1),
		barriers:    make(chan barrierResult),
		hints:       make(chan leaderHint, maxHints),
		stop:        make(chan struct{}),
	}
	g.singleVoter <- singleVoterState{}
	g.machine = newRaftFSM(&cfg, g.wg.Go, g.stop)
	g.confirm = newQuorumChecker(g)
	// Start the proposer before raft, which makes the FSM spawn goroutines: wg must not be zero
	// then.
	g.wg.Go(g.propose)
	in, err := g.openInstance(0)
	if err != nil {
		g.queue.close()
		close(g.stop)
		g.wg.Wait()
		return nil, err
	}
	g.current.Store(in)
	g.campaignIfOnlyVoter(in)
	g.wg.Go(g.run)
	return g, nil
}

// Close stops the replica. Queued commands fail with ErrGroupClosed. Commands in flight get their
// result, which takes up to Timing.Lease, or twice that if the other replicas are unreachable.
//
// Close waits for all goroutines, so it must not be called from the Observer or from a done
// callback. Further calls return the same result. Storage, Transport and StateMachine stay open.
func (g *Group) Close() error {
	g.closed.Do(func() {
		g.closeTail()
		g.queue.close()
		close(g.stop)
		g.confirm.close()
		g.wg.Wait()
	})
	return g.err
}

// Empty reports whether the replica has neither a log nor a snapshot, which means that it has not
// been bootstrapped by Found or added to a group yet.
func (g *Group) Empty() (bool, error) { return g.cfg.Storage.empty() }

// Found bootstraps a new group with this replica as its only voter. The state machine's current
// state becomes the first snapshot. The replica campaigns immediately, and the Observer is notified
// when it leads. Found fails with ErrNotEmpty unless the storage is empty.
//
// Bootstrapping is atomic: a crash or an error leaves the storage either empty or bootstrapped, and
// Empty reports which. After a crash in the second case, OpenGroup restores the state machine from
// the first snapshot.
//
// The caller must ensure that no other replica of the group exists or has ever existed.
func (g *Group) Found() error { return g.FoundWith(nil, nil) }

// FoundWith is like Found, for a state that the state machine does not hold yet, so that the
// snapshot can be written while the state is being built. The state machine must hold the state
// once first has been exported and rest, if not nil, has returned. The group runs rest in the
// background; see StateMachine.Restore.
func (g *Group) FoundWith(first Image, rest func() error) error {
	return g.runInLoop(func() error {
		switch empty, err := g.Empty(); {
		case err != nil:
			return err
		case !empty:
			return ErrNotEmpty
		}
		return g.reopen(func() (uint64, error) {
			if err := g.cfg.Storage.found(g.cfg.Self, func(sink raft.SnapshotSink) error { return g.machine.persistFirst(sink, first) }); err != nil {
				return 0, fmt.Errorf("replica: found group %d: %w", g.cfg.ID, err)
			}
			g.cfg.Logger.Info("group founded")
			s := <-g.singleVoter
			s.founded = true
			g.singleVoter <- s
			if rest != nil {
				g.machine.stateSem <- struct{}{}
				g.machine.restoreLater(rest, firstIndex)
			}
			return firstIndex, nil
		})
	})
}

// runInLoop runs do on the run loop and returns its result.
func (g *Group) runInLoop(do func() error) error {
	done := make(chan error, 1)
	select {
	case g.requests <- loopRequest{do, done}:
		return <-done
	case <-g.stop:
		return ErrGroupClosed
	}
}

// reopen replaces the raft instance. It calls between while no instance is running; between returns
// the index of the snapshot whose state the state machine already holds.
func (g *Group) reopen(between func() (uint64, error)) error {
	if err := g.closeFastPath(g.current.Load().raft, 0); err != nil {
		return err
	}
	if err := g.current.Load().stop(g.cfg.Timing.Lease); err != nil {
		return err
	}
	held, failed := between()
	in, err := g.openInstance(held)
	if err != nil {
		return errors.Join(failed, err)
	}
	g.current.Store(in)
	g.campaignIfOnlyVoter(in)
	return failed
}

// campaignIfOnlyVoter starts an election immediately if this replica is the only voter, since there
// is no other leader to wait for. If the request fails, the election timeout applies.
func (g *Group) campaignIfOnlyVoter(in *instance) {
	self := g.cfg.Self.raftID()
	if voters := in.voters(); len(voters) != 1 || voters[0] != self || !in.acquire() {
		return
	}
	header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(self), Addr: []byte(self)}
	g.wg.Go(func() {
		defer in.release()
		_ = in.trans.TimeoutNow(self, "", &raft.TimeoutNowRequest{RPCHeader: header}, &raft.TimeoutNowResponse{})
	})
}

// Applied returns the index of the last log entry that the state machine has applied. Raft's
// internal entries do not count, so it may stay below the last index of the log.
func (g *Group) Applied() uint64 { return g.machine.applied.Load() }

// WaitApplied blocks until the state machine has applied the entry at index, which must come from
// Applied on some replica. It fails with ErrGroupClosed or ctx's error.
func (g *Group) WaitApplied(ctx context.Context, index uint64) error {
	return g.machine.waitApplied(ctx, index)
}

// Inspect runs fn with exclusive access to the state machine, on a leader or a follower. Nothing is
// applied meanwhile, so fn should be short, and it must not call Inspect. If Inspect returns
// ErrGroupClosed or ctx's error, fn has not run.
func (g *Group) Inspect(ctx context.Context, fn func()) error {
	return g.machine.inspect(ctx, fn)
}
