package replica

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// errJoinSnapshot means that the snapshot required before adding a replica has failed.
var errJoinSnapshot = errors.New("replica: no snapshot of what is not in the log; nothing has changed, try again later")

// fastPathGate guards the state machine for the single-member fast path. The log takes the gate
// exclusively, one entry at a time. While the group has a single replica, in-process callers share
// the gate and modify the state concurrently. With an in-memory log their changes need no log
// entry: there is no follower to send it to, and the log would be lost together with the state.
// With a log on disk they do need one: see unsyncedTail.
//
// Safety depends on how the fast path ends. Before another replica is added, and before raft is
// restarted within the process, Group.closeFastPath closes the gate, waits for the last caller to
// leave, and takes a snapshot that includes the callers' changes. A new replica starts empty, and a
// group's log begins after its bootstrap snapshot, so the new replica always receives the newest
// snapshot and only the entries after it.
//
// A former member of the group would instead resume from the end of its own log, and raft may still
// send entries to a replica that it has just removed. So once a group has had a second replica, the
// fast path stays closed even if that replica is removed.
type fastPathGate struct {
	// The holder of stateSem takes the lock exclusively, and callers share it. Neither side waits
	// longer than for one entry, one inspection or one caller's change.
	sync.RWMutex
	open   atomic.Bool // callers may enter
	paused atomic.Bool // callers must take the log instead: see Group.Pause
	dirty  atomic.Bool // the state may have changes that are in neither the log nor a snapshot
}

// singleVoterState decides whether the fast path may be open.
type singleVoterState struct {
	founded bool // this replica bootstrapped the group
	others  int  // replicas that have been added or are being added
	opened  bool // callers may still be inside, even if the gate has been closed since
}

// Alone reports whether the single-member fast path is open, so that Enter would succeed. That is
// the case if this replica bootstrapped the group, leads it and keeps its log in memory, and the
// group has never had another replica.
func (g *Group) Alone() bool { return g.machine.gate.open.Load() }

// Enter begins the single-member fast path: until Leave, the caller may modify the state machine
// directly, without a log entry. Enter returns false unless the group is Alone. In that case use
// Submit instead, and do not call Leave.
//
// Several callers may be inside at once, and must ensure that they do not modify the same part of
// the state concurrently. Apply, Image, Restore and Inspect are blocked meanwhile, so a caller
// should be quick and must not wait for the group. Once Leave is called, the change is as durable
// as one that Submit has acknowledged. It has no log index, so Applied and WaitApplied do not
// reflect it.
func (g *Group) Enter() bool {
	e := &g.machine.gate
	if !e.open.Load() {
		return false
	}
	e.RLock()
	if !e.open.Load() || e.paused.Load() {
		e.RUnlock()
		return false
	}
	if !e.dirty.Load() { // an unconditional store would cause cache line contention
		e.dirty.Store(true)
	}
	return true
}

// Leave ends the access that Enter or EnterLogging began.
func (g *Group) Leave() { g.machine.gate.RUnlock() }

// openFastPath opens the gate if the group qualifies for the fast path. The run loop calls it when
// this replica becomes leader, and after a failed attempt to add a replica.
//
// It is harmless if raft has just stepped down, because no other replica can be elected.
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

// withJoinSnapshot wraps start, which adds a replica, so that closeFastPath runs first. If the
// replica is certainly not added, the fast path may reopen.
//
// Adding this replica itself leaves the fast path alone, because nobody else gets the log. The owner
// asks for that if it has read the members just before the group was founded.
func (g *Group) withJoinSnapshot(id ServerID, start func(*raft.Raft) raft.Future) func(*raft.Raft) raft.Future {
	if id == g.cfg.Self {
		return start
	}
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

// closeFastPath closes the gate and takes a snapshot of the callers' changes. It adds others to the
// count of added replicas.
//
// It commits an empty entry before the snapshot, so that the modified state gets a log index of its
// own.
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
		m.lockState() // Wait for the last caller to leave; dirty is final after that.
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

// dropMemoryStorage discards the in-memory log and snapshot of a closed group, after the last
// caller has left. The snapshot may be an Image of a state that the group does not own any more,
// and it may lack changes made on the fast path.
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

// resolvedFuture is a raft.Future whose result is already known.
type resolvedFuture struct{ err error }

func (a resolvedFuture) Error() error { return a.err }
