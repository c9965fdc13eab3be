package router

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
)

// session is the client's side of one partition's deduplication table. It assigns identities to
// commands, and tracks which commands are settled, meaning that they will not be retried.
type session struct {
	id space.SessionID
	// slow makes calls for the partition bypass batching; see requestBatcher.
	slow      atomic.Bool
	callSlots callSlots

	mu struct {
		sync.Mutex
		history space.History // zero until the first handshake
		clock   space.Time    // the partition's clock at the local time at
		at      time.Time
		next    uint64 // sequence number of the next command; starts at 1
		// settled[i] is true if command base+i is settled. base is the lowest unsettled number.
		base    uint64
		settled []bool
		// committed are the one-phase commits whose outcomes the partition need not keep any more.
		committed []space.TxnID
	}
}

// commandIdentity lets a partition recognize a retry as the same command.
type commandIdentity struct {
	history  space.History
	sequence uint64
	acked    uint64
	deadline space.Time
}

func newSession(id space.SessionID) *session {
	s := &session{id: id, callSlots: make(callSlots, rpc.MaxParty)}
	s.mu.next, s.mu.base = 1, 1
	return s
}

// applyHandshake records the history and clock that a leader has reported. A new history rejects
// commands that were sent under an older one.
func (s *session) applyHandshake(h space.History, clock space.Time, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.history != h {
		// Sequence numbers continue across histories, so none is ever reused.
		s.mu.history = h
		s.mu.base, s.mu.settled = s.mu.next, nil
	}
	s.mu.clock, s.mu.at = clock, now
}

// learn copies the handshake state from another session of the same client. If that session needs a
// handshake, so does this one.
func (s *session) learn(from *session) {
	from.mu.Lock()
	history, clock, at := from.mu.history, from.mu.clock, from.mu.at
	from.mu.Unlock()
	if at.IsZero() {
		s.forget()
		return
	}
	s.applyHandshake(history, clock, at)
}

// known returns the partition's history from the last handshake, and false if a handshake is
// needed.
func (s *session) known() (space.History, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.history, !s.mu.at.IsZero()
}

// forget makes begin fail until the next handshake.
func (s *session) forget() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.at = time.Time{}
}

// begin assigns an identity to a command. It returns false if a handshake is needed. The deadline
// is on the partition's clock. It is computed from an estimate that is no later than the true clock
// would be if it had never stopped.
func (s *session) begin(now time.Time, budget time.Duration) (commandIdentity, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.at.IsZero() {
		return commandIdentity{}, false
	}
	id := commandIdentity{
		history: s.mu.history, sequence: s.mu.next, acked: s.mu.base,
		deadline: s.mu.clock.Add(now.Sub(s.mu.at)).Add(budget),
	}
	s.mu.next++
	s.mu.settled = append(s.mu.settled, false)
	return id, true
}

// after returns an identity for a command that refers to the command id, with the same history and
// deadline. It returns false if that history has ended.
func (s *session) after(id commandIdentity) (commandIdentity, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.history != id.history {
		return commandIdentity{}, false
	}
	next := commandIdentity{history: id.history, sequence: s.mu.next, acked: s.mu.base, deadline: id.deadline}
	s.mu.next++
	s.mu.settled = append(s.mu.settled, false)
	return next, true
}

// release marks a command as settled: its reply will not be requested again.
func (s *session) release(id commandIdentity) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.history != id.history || id.sequence < s.mu.base {
		return
	}
	s.mu.settled[id.sequence-s.mu.base] = true
	n := 0
	for n < len(s.mu.settled) && s.mu.settled[n] {
		n++
	}
	if n == len(s.mu.settled) {
		s.mu.settled = s.mu.settled[:0] // reuse the slice for the next command
	} else {
		s.mu.settled = s.mu.settled[n:]
	}
	s.mu.base += uint64(n)
}
