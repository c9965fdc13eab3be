package replica

import (
	"errors"
	"sync"

	"github.com/hashicorp/raft"
)

// maxDeferredBytes bounds the entries that wait for a state that is being made, as
// entryOverhead counts them. When there are more the replica takes up no further ones,
// and the group does without it until the state is there.
const maxDeferredBytes = 256 << 20

// errNoState says that an entry was agreed on and not applied here.
var errNoState = errors.New("replica: the state of this replica is not there yet")

// deferredEntries are entries that are agreed on while the state that they go on from is still
// being made; see StateMachine.Restore.
type deferredEntries struct {
	mu      sync.Mutex
	hasRoom sync.Cond
	active  bool
	lost    bool // there will be no state
	entries []*raft.Log
	bytes   int64
}

// add reports whether entries have to wait, or come to nothing. It blocks while there
// is no room for them.
func (l *deferredEntries) add(logs []*raft.Log) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	for l.active && l.bytes >= maxDeferredBytes {
		l.hasRoom.Wait()
	}
	if !l.active {
		return l.lost
	}
	l.entries = append(l.entries, logs...)
	for _, entry := range logs {
		l.bytes += int64(len(entry.Data)) + entryOverhead
	}
	return true
}

// take returns what waits. When that is nothing the state is up to date, and nothing has
// to wait any more.
func (l *deferredEntries) take() (logs []*raft.Log) {
	l.mu.Lock()
	defer l.mu.Unlock()
	logs, l.entries, l.bytes = l.entries, nil, 0
	l.active = len(logs) > 0
	l.hasRoom.Broadcast()
	return logs
}

// begin has entries wait.
func (l *deferredEntries) begin() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.active, l.lost = true, false
}

// finish says that nothing is being made any more, and whether the state is lost.
func (l *deferredEntries) finish(lost bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.active, l.lost, l.entries, l.bytes = false, lost, nil, 0
	l.hasRoom.Broadcast()
}

func (l *deferredEntries) isLost() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.lost
}

// restoreLater has rest make the state as it is after the entry at index applied, and
// then applies what was agreed on meanwhile. The caller has the turn, which is over when
// that is done: until then nobody looks at the state.
func (m *raftFSM) restoreLater(rest func() error, applied uint64) {
	m.deferred.begin()
	m.spawn(func() {
		defer m.notifyApplied()
		defer func() { <-m.stateSem }()
		if err := rest(); err != nil {
			m.deferred.finish(true)
			select {
			case <-m.stop:
			default:
				m.onStateLost(err)
			}
			return
		}
		configured := m.configured.Load()
		m.restored(applied)
		m.configured.Store(max(configured, applied))
		m.applyDeferred()
	})
}

// replayInBackground applies entries that the log had already when raft started, and those that
// follow them closely. Raft hands them over all at once, when it hears from a leader, and
// would neither vote nor acknowledge anything until the last of them is applied.
func (m *raftFSM) replayInBackground(logs []*raft.Log) {
	m.stateSem <- struct{}{}
	m.deferred.begin()
	m.deferred.add(logs)
	m.replaying.Store(true)
	m.spawn(func() {
		defer func() { <-m.stateSem }()
		defer m.replaying.Store(false)
		m.applyDeferred()
	})
}

// applyDeferred applies what waits until nothing does. The caller has the turn.
func (m *raftFSM) applyDeferred() {
	for logs := m.deferred.take(); len(logs) > 0; logs = m.deferred.take() {
		for _, l := range logs {
			m.applyLog(l)
		}
		m.notifyApplied()
	}
}
