package replica

import (
	"errors"
	"sync"

	"github.com/hashicorp/raft"
)

// maxDeferredBytes limits the deferred entries, counted as data plus entryOverhead each. At the
// limit the replica stops accepting entries (backpressure), and the group continues without it
// until its state is ready.
const maxDeferredBytes = 256 << 20

// errNoState means that an entry was committed but not applied on this replica.
var errNoState = errors.New("replica: the state of this replica is not there yet")

// deferredEntries buffers committed entries while the state that they apply to is still being built
// in the background: see StateMachine.Restore.
type deferredEntries struct {
	mu      sync.Mutex
	hasRoom sync.Cond
	active  bool
	lost    bool // the state is lost; entries are discarded
	entries []*raft.Log
	bytes   int64
}

// add buffers logs if entries are being deferred, and blocks while the buffer is full. It returns
// true if the caller must not apply them, because they were buffered or the state is lost.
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

// take removes and returns the buffered entries. If there are none, the state has caught up and
// deferring ends.
func (l *deferredEntries) take() (logs []*raft.Log) {
	l.mu.Lock()
	defer l.mu.Unlock()
	logs, l.entries, l.bytes = l.entries, nil, 0
	l.active = len(logs) > 0
	l.hasRoom.Broadcast()
	return logs
}

// begin starts deferring entries.
func (l *deferredEntries) begin() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.active, l.lost = true, false
}

// finish stops deferring, drops the buffer and records whether the state is lost.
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

// restoreLater runs rest in the background to build the state as of index applied, and then applies
// the entries that were committed meanwhile. The caller holds stateSem. The background goroutine
// releases it at the end, so the incomplete state is never visible.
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

// replayInBackground applies, on a separate goroutine, the entries that were already in the log
// when raft started, and any that arrive before the replay has caught up. Raft delivers the backlog
// all at once when it hears from a leader, and would otherwise neither vote nor acknowledge
// anything until all of it was applied.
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

// applyDeferred applies buffered entries until none are left. The caller holds stateSem.
func (m *raftFSM) applyDeferred() {
	for logs := m.deferred.take(); len(logs) > 0; logs = m.deferred.take() {
		for i, l := range logs {
			m.applyLog(l)
			logs[i] = nil // a replay would otherwise hold its whole log beside the state
		}
		m.notifyApplied()
	}
}
