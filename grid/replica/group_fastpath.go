package replica

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// errJoinSnapshot says that no replica could be added.
var errJoinSnapshot = errors.New("replica: no snapshot of what is not in the log; nothing has changed, try again later")

// fastPathGate stands before the state machine. The log goes through it by itself, one entry at a
// time. While the group is alone, callers in the process go through it beside each other:
// there is nobody to send a log to, and one in memory is lost together with the state, so
// what they change needs none. On disk it does: see tail.
//
// What makes that safe is the way back. Before another replica is added, and before raft
// starts anew in this process, the gate is shut to callers, the last of them leaves, and a
// snapshot is taken that has their changes: see Group.closeFastPath. A new replica has nothing, and
// the log of a group begins behind the snapshot that founded it. So that replica is sent the
// newest snapshot and only what follows it.
//
// One that has been in the group before would go on from where its own log ends. And raft may
// send entries to a replica that it has just removed. Therefore a group that has had another
// replica is not alone again, whoever is removed.
type fastPathGate struct {
	// The lock is taken alone by who has the machine's turn and shared by callers. So
	// neither waits for more than one entry, a look at the state, or the other's change.
	sync.RWMutex
	open  atomic.Bool // to callers
	dirty atomic.Bool // the state has changes that neither the log nor a snapshot need have
}

// singleVoterState is what decides whether the gate may be open.
type singleVoterState struct {
	founded bool // the group, by this replica
	others  int  // replicas that were added, or are being added
	opened  bool // callers may be inside, though the gate is shut by now
}

// Alone tells whether Enter would let a caller in: this replica has founded the group, leads
// it and keeps its log in memory, and there has never been another one.
func (g *Group) Alone() bool { return g.machine.gate.open.Load() }

// Enter lets the caller change the state machine directly, without a log entry, until Leave.
// It returns false, and Leave must not be called, unless the group is Alone; the change has
// to go through Submit then.
//
// Several callers may be inside at a time, and see to it that no two of them change the same
// part of the state. Neither Apply nor Image or Restore runs meanwhile, and nothing that
// Inspect was given: so a caller should be quick, and must not wait for the group. A change
// is kept like one that Submit has answered as soon as Leave is called. It has no place in
// the log: Applied and WaitApplied do not know of it.
func (g *Group) Enter() bool {
	e := &g.machine.gate
	if !e.open.Load() {
		return false
	}
	e.RLock()
	if !e.open.Load() {
		e.RUnlock()
		return false
	}
	if !e.dirty.Load() { // to write it each time would take the cache line from the others
		e.dirty.Store(true)
	}
	return true
}

// Leave ends what Enter or EnterLogging began.
func (g *Group) Leave() { g.machine.gate.RUnlock() }

// openFastPath opens the gate to callers if the group is alone. The group's goroutine calls it when
// this replica has begun to lead, and when an addition has failed.
//
// That raft may have stepped down a moment ago does no harm: nobody else can be elected.
func (g *Group) openFastPath() {
	select {
	case s := <-g.singleVoter:
		if s.founded && s.others == 0 && g.cfg.Storage.ring != nil && !g.machine.deferred.isLost() {
			s.opened = true
			g.machine.gate.open.Store(true)
		}
		g.singleVoter <- s
	default: // A replica is being added.
	}
}

// withJoinSnapshot returns start, which adds a replica, with what has to happen before. If nothing comes
// of it, callers may enter again.
func (g *Group) withJoinSnapshot(start func(*raft.Raft) raft.Future) func(*raft.Raft) raft.Future {
	return func(r *raft.Raft) raft.Future {
		err := g.closeFastPath(r, 1)
		if err == nil {
			if err = start(r).Error(); !refused(err) {
				return resolvedFuture{err}
			}
		}
		s := <-g.singleVoter
		s.others--
		g.singleVoter <- s
		signal(g.current.Load().changed)
		return resolvedFuture{err}
	}
}

// closeFastPath shuts the gate to callers and takes a snapshot of what they have changed. From then on
// so many more replicas count as added.
//
// The entry before the snapshot gives the state that it has a place of its own in the log.
func (g *Group) closeFastPath(r *raft.Raft, others int) error {
	m := g.machine
	s := <-g.singleVoter
	defer func() { g.singleVoter <- s }()
	s.others += others
	m.gate.open.Store(false)
	m.tail.open.Store(false)
	if err := g.drainTail(context.Background()); err != nil {
		return err
	}
	if s.opened {
		m.lockState() // The last caller has left, and used is as it leaves it.
		m.unlockState()
		s.opened = false
	}
	if !m.gate.dirty.Load() {
		return nil
	}
	if err := r.Apply(encodeEntry(nil), g.cfg.Timing.Election).Error(); err != nil {
		return err
	}
	if err := r.Snapshot().Error(); err != nil {
		return fmt.Errorf("%w: %w", errJoinSnapshot, err)
	}
	m.gate.dirty.Store(false)
	return nil
}

// dropMemoryStorage drops what a group that has closed keeps in memory, when the last caller has left.
// Its snapshot may be an image of the state, which the group has no right to any more, and
// need not have what callers have changed.
func (g *Group) dropMemoryStorage() error {
	if g.cfg.Storage.ring == nil {
		return nil
	}
	s := <-g.singleVoter
	defer func() { g.singleVoter <- s }()
	if s.opened {
		g.machine.lockState()
		g.machine.unlockState()
	}
	return g.cfg.Storage.forget()
}

// resolvedFuture is a raft.Future whose answer is there.
type resolvedFuture struct{ err error }

func (a resolvedFuture) Error() error { return a.err }
