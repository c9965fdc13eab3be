package replica

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/spacegrid/spacegrid/internal/sys/pace"
)

// A snapshot is format(1) | applied (8, big endian) | what Image.Export writes.
// Its checksum is the snapshot store's.
const (
	snapshotFormat = 1
	snapshotHeader = 9
)

// entryOverhead is the assumed overhead per entry, in bytes, when measuring the log since the last
// snapshot.
const entryOverhead = 64

// errSuperseded ends a snapshot of a state that a restore is about to replace.
var errSuperseded = errors.New("replica: a snapshot from the leader supersedes this one")

// raftFSM adapts a StateMachine to raft.BatchingFSM. It adds two things that raft lacks: the index
// that has actually been applied, counting only entries that every replica's FSM sees, and
// exclusive access to the state between two entries.
type raftFSM struct {
	sm StateMachine
	// snapshotDue is signaled when enough log has been applied for a snapshot.
	snapshotDue chan struct{}
	// snapshotEvery is the number of log bytes between snapshots: a fraction of the last snapshot's
	// size, clamped to minEvery and maxEvery.
	snapshotEvery      atomic.Int64
	minEvery, maxEvery int64
	logBytes           atomic.Int64
	// snapshotBytes is the size of the last snapshot. While the next is written to disk, unwritten is the log
	// between the two, less what has been written.
	snapshotBytes, unwritten atomic.Int64
	// taking is the snapshot that raft has captured and not yet released, or nil. superseded counts those that
	// a restore has ended.
	taking      atomic.Pointer[fsmSnapshot]
	superseded  atomic.Uint64
	deferred    deferredEntries
	onStateLost func(error)     // called when the state cannot be restored; not nil
	onUnread    func(error)     // called for an entry written by a later release
	spawn       func(func())    // starts a goroutine that the group waits for
	stop        <-chan struct{} // closed when the group closes

	// stateSem is a one-slot semaphore that grants access to the state. It is a channel rather than
	// a mutex so that waiting for it can be canceled.
	stateSem chan struct{}
	gate     fastPathGate
	tail     unsyncedTail
	applied  atomic.Uint64
	applying atomic.Uint64 // the last entry whose application has begun
	covered  atomic.Uint64 // last index in the newest snapshot
	// replaying is set during replayInBackground. If elected then, the replica could not serve yet.
	replaying   atomic.Bool
	lastAtStart atomic.Uint64 // last index of the log when raft started
	// configured is at or after the index of the last membership change.
	configured   atomic.Uint64
	scratch      [][]byte // reused by ApplyBatch
	decompressor entryDecompressor

	mu struct {
		sync.Mutex
		moved chan struct{} // closed when applied advances; nil if there are no waiters
		// starting is set while raft starts. During that time, unreadable is the error from
		// restoring the newest snapshot.
		starting   bool
		unreadable error
	}
}

var _ raft.BatchingFSM = (*raftFSM)(nil)

func newRaftFSM(cfg *GroupConfig, spawn func(func()), stop <-chan struct{}) *raftFSM {
	m := &raftFSM{
		sm: cfg.StateMachine, minEvery: cfg.SnapshotLogBytes, maxEvery: math.MaxInt64, onStateLost: cfg.OnStateLost, onUnread: cfg.OnUnread, spawn: spawn, stop: stop,
		snapshotDue: make(chan struct{}, 1), stateSem: make(chan struct{}, 1),
	}
	if cfg.Storage.ring != nil {
		m.maxEvery = m.minEvery
	}
	m.snapshotEvery.Store(m.minEvery)
	m.deferred.hasRoom.L = &m.deferred.mu
	m.tail.snapshotSem = make(chan struct{}, 1)
	return m
}

// Apply applies one entry.
func (m *raftFSM) Apply(l *raft.Log) any { return m.ApplyBatch([]*raft.Log{l})[0] }

// ApplyBatch applies committed entries in order. The response for a command entry is its replies,
// or nil if the state is not available.
func (m *raftFSM) ApplyBatch(logs []*raft.Log) []any {
	responses := make([]any, len(logs))
	for _, l := range logs {
		if l.Type == raft.LogConfiguration {
			m.configured.Store(l.Index)
		}
	}
	if m.deferred.add(logs) {
		return responses
	}
	if logs[len(logs)-1].Index <= m.lastAtStart.Load() {
		m.replayInBackground(logs) // no caller waits for these responses
		return responses
	}
	for i, l := range logs {
		m.lockState()
		if !m.tail.opened.Load() || !m.deferred.isLost() { // the tail may have been abandoned in the meantime
			responses[i] = m.applyLog(l)
		}
		m.unlockState()
	}
	m.notifyApplied()
	return responses
}

// lockState acquires exclusive access to the state until unlockState.
func (m *raftFSM) lockState() {
	m.stateSem <- struct{}{}
	m.gate.Lock()
}

func (m *raftFSM) unlockState() {
	m.gate.Unlock()
	<-m.stateSem
}

// applyLog applies one entry. The caller holds stateSem.
func (m *raftFSM) applyLog(l *raft.Log) (response any) {
	m.applying.Store(l.Index)
	size := len(l.Data)
	if l.Type == raft.LogCommand {
		replies := m.applyEntry(l)
		response, size = replies, replayCost(l.Data, len(replies))
	}
	m.applied.Store(l.Index)
	m.countLogBytes(int64(size) + entryOverhead)
	return response
}

// applyEntry applies the commands of one entry. It panics if the entry fails verification: the
// entry is not what was committed, and continuing would make this replica diverge.
func (m *raftFSM) applyEntry(l *raft.Log) [][]byte {
	if f := m.tail.inflight.Load(); f != nil {
		return m.applyTail(f, l)
	}
	commands, err := m.decompressor.decodeEntry(m.scratch[:0], l.Data)
	if errors.Is(err, errNewerEntry) && m.onUnread != nil {
		m.onUnread(fmt.Errorf("entry %d of term %d: %w", l.Index, l.Term, err))
		return nil
	}
	if err != nil {
		panic(fmt.Sprintf("replica: entry %d of term %d was damaged after it was agreed on; "+
			"this member must stop and be rebuilt from the others: %v", l.Index, l.Term, err))
	}
	replies := m.applyCommands(l.Index, commands)
	clear(commands)
	m.scratch = commands
	return replies
}

func (m *raftFSM) applyCommands(index uint64, commands [][]byte) [][]byte {
	replies := m.sm.Apply(index, commands)
	if len(replies) != len(commands) {
		panic(fmt.Sprintf("replica: state machine gave %d replies to %d commands", len(replies), len(commands)))
	}
	return replies
}

// countLogBytes adds to the log size since the last snapshot, and signals when a snapshot is due.
func (m *raftFSM) countLogBytes(bytes int64) {
	if m.logBytes.Add(bytes); m.overdue() {
		signal(m.snapshotDue)
	}
}

// overdue reports whether a snapshot is due.
func (m *raftFSM) overdue() bool { return m.logBytes.Load() >= m.snapshotEvery.Load() }

// snapshotDivisor scales the snapshot interval with the state: the next snapshot is due after
// 1/snapshotDivisor of the last one's size has been applied. That bounds the cost of snapshotting a
// large state by the write volume, and the replay at startup by the size of the snapshot.
const snapshotDivisor = 2

// noteSnapshotSize adjusts the snapshot interval to a snapshot's size.
func (m *raftFSM) noteSnapshotSize(bytes int64) {
	m.snapshotBytes.Store(bytes)
	m.snapshotEvery.Store(min(max(m.minEvery, bytes/snapshotDivisor), m.maxEvery))
}

// notifyApplied wakes the goroutines in waitApplied.
func (m *raftFSM) notifyApplied() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.mu.moved != nil {
		close(m.mu.moved)
		m.mu.moved = nil
	}
}

// waitApplied blocks until index is applied, the group closes or ctx ends.
func (m *raftFSM) waitApplied(ctx context.Context, index uint64) error {
	for {
		m.mu.Lock()
		if m.applied.Load() >= index {
			m.mu.Unlock()
			return nil
		}
		if m.mu.moved == nil {
			m.mu.moved = make(chan struct{})
		}
		moved := m.mu.moved
		m.mu.Unlock()
		select {
		case <-moved:
		case <-m.stop:
			return ErrGroupClosed
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// inspect runs fn with exclusive access to the state.
func (m *raftFSM) inspect(ctx context.Context, fn func()) error {
	select {
	case m.stateSem <- struct{}{}:
	case <-m.stop:
		return ErrGroupClosed
	case <-ctx.Done():
		return ctx.Err()
	}
	m.gate.Lock()
	defer m.unlockState()
	fn()
	return nil
}

// Snapshot captures the current state.
func (m *raftFSM) Snapshot() (raft.FSMSnapshot, error) {
	m.lockState()
	defer m.unlockState()
	if cut := m.tail.onSnapshot.Swap(nil); cut != nil {
		defer (*cut)()
	}
	if m.deferred.isLost() {
		return nil, errNoState
	}
	if m.tail.newest.Load() != nil {
		return nil, errUnlogged
	}
	image, err := m.sm.Image()
	if err != nil {
		return nil, err
	}
	c := &fsmSnapshot{machine: m, image: image, applied: m.applied.Load(), bytes: m.logBytes.Swap(0), imageSem: make(chan struct{}, 1)}
	m.taking.Store(c)
	return c, nil
}

// whileStarting runs start, during which raft restores the newest snapshot. If that fails, raft
// would fall back to an older snapshot, whose log may already be truncated. So the first failure is
// sticky and fails the later attempts too.
func (m *raftFSM) whileStarting(start func() error) error {
	m.mu.Lock()
	m.mu.starting, m.mu.unreadable = true, nil
	m.mu.Unlock()
	err := start()
	m.mu.Lock()
	defer m.mu.Unlock()
	if err != nil {
		err = errors.Join(err, m.mu.unreadable)
	}
	m.mu.starting, m.mu.unreadable = false, nil
	return err
}

func (m *raftFSM) isStarting() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.mu.starting
}

func (m *raftFSM) stopped() bool {
	select {
	case <-m.stop:
		return true
	default:
		return false
	}
}

// Restore replaces the state with a snapshot.
func (m *raftFSM) Restore(r io.ReadCloser) error {
	m.mu.Lock()
	err := m.mu.unreadable
	m.mu.Unlock()
	if err != nil {
		return err
	}
	if err = m.restore(r); err != nil {
		m.mu.Lock()
		defer m.mu.Unlock()
		if m.mu.starting {
			m.mu.unreadable = err
		}
		return err
	}
	m.notifyApplied()
	return nil
}

func (m *raftFSM) restore(r io.Reader) error {
	header := make([]byte, snapshotHeader)
	in := &restoreReader{from: r, machine: m}
	if _, err := io.ReadFull(in, header); err != nil {
		return fmt.Errorf("replica: read header of snapshot: %w", err)
	}
	if header[0] != snapshotFormat {
		return fmt.Errorf("replica: snapshot has format %d, this version reads %d", header[0], snapshotFormat)
	}
	if c := m.taking.Load(); c != nil {
		c.supersede()
	}
	m.stateSem <- struct{}{}
	if m.applied.Load() == 0 && m.lastAtStart.Load() == 0 && !m.isStarting() { // throttle a new replica: the group does not need it yet
		in.job = pace.Spare(snapshotThrottleBudget, m.stopped)
	}
	rest, err := m.sm.Restore(in)
	m.noteSnapshotSize(in.n)
	applied := binary.BigEndian.Uint64(header[1:])
	if rest != nil && err == nil {
		m.restoreLater(rest, applied)
		return nil
	}
	defer func() { <-m.stateSem }()
	if err == nil {
		m.deferred.finish(false)
		m.restored(applied)
	}
	return err
}

// restored resets the counters after the state was loaded from a snapshot.
func (m *raftFSM) restored(applied uint64) {
	m.applied.Store(applied)
	m.covered.Store(applied)
	m.configured.Store(applied)
	m.logBytes.Store(0)
}

// fsmSnapshot is a captured state, as a raft.FSMSnapshot. It also implements Image for the whole
// snapshot, including the header.
type fsmSnapshot struct {
	machine *raftFSM
	image   Image
	applied uint64
	bytes   int64 // log bytes since the previous snapshot
	size    int64 // size of the snapshot; set by Export
	job     pace.Job

	// imageSem is a one-slot semaphore that Persist holds. It guards released.
	imageSem chan struct{}
	released bool        // the image is closed, or an in-memory store owns it and will close it
	canceled atomic.Bool // makes a running Persist fail
}

// snapshotThrottleBudget limits the total time that a snapshot is throttled while it is written to
// disk or restored by a new replica.
const snapshotThrottleBudget = 30 * time.Second

// Persist writes the snapshot and closes sink. An in-memory store receives the Image itself, and
// exports it lazily when the snapshot is read.
func (c *fsmSnapshot) Persist(sink raft.SnapshotSink) error {
	c.imageSem <- struct{}{}
	defer func() { <-c.imageSem }()
	if c.released {
		return errors.Join(errSuperseded, sink.Cancel())
	}
	memory, ok := sink.(*memorySink)
	if !ok {
		if c.bytes >= c.machine.snapshotEvery.Load() { // triggered by log size, so no caller is waiting: throttle it
			c.job = pace.Begin(snapshotThrottleBudget)
		}
		return c.write(sink)
	}
	c.markPersisted() // before the store can close the Image; nothing can fail after this point
	err := memory.keep(c)
	c.released = err == nil
	return err
}

// write writes the snapshot and closes or cancels sink.
func (c *fsmSnapshot) write(sink raft.SnapshotSink) error {
	c.machine.unwritten.Store(c.bytes)
	defer c.machine.unwritten.Store(0)
	if err := c.Export(cancelableWriter{sink, &c.canceled}); err != nil {
		c.machine.logBytes.Add(c.bytes)
		return errors.Join(err, sink.Cancel())
	}
	if err := sink.Close(); err != nil {
		c.machine.logBytes.Add(c.bytes)
		return err
	}
	c.machine.noteSnapshotSize(c.size)
	c.markPersisted()
	return nil
}

// markPersisted records that the snapshot exists, and notifies a KeptImage.
func (c *fsmSnapshot) markPersisted() {
	c.machine.covered.Store(max(c.applied, c.machine.covered.Load()))
	if k, ok := c.image.(KeptImage); ok {
		k.Kept()
	}
}

// Export writes the snapshot's content.
func (c *fsmSnapshot) Export(w io.Writer) error {
	out := exportWriter{w: w, machine: c.machine, job: c.job}
	_, err := out.Write(binary.BigEndian.AppendUint64([]byte{snapshotFormat}, c.applied))
	if err == nil {
		err = c.image.Export(&out)
	}
	c.size = out.n
	return err
}

// Close releases the Image.
func (c *fsmSnapshot) Close() { c.image.Close() }

// Release is called when raft is done with the snapshot.
func (c *fsmSnapshot) Release() {
	c.imageSem <- struct{}{}
	defer func() { <-c.imageSem }()
	if !c.released {
		c.released = true
		c.Close()
	}
	c.machine.taking.CompareAndSwap(c, nil)
}

// supersede cancels the snapshot and closes its Image. A throttled export would otherwise keep the old state in
// memory beside the restored one, for up to snapshotThrottleBudget. It waits for a running Persist, but not for raft's
// call of Release: before Persist, raft asks its main loop for the configuration, and that loop waits for the restore.
func (c *fsmSnapshot) supersede() {
	c.machine.superseded.Add(1)
	c.canceled.Store(true)
	c.Release()
}

// persistFirst writes the group's bootstrap snapshot from image, or from the current state if image
// is nil. It exports eagerly even to an in-memory store, because an Image that builds the state
// during Export may read from a store that is gone later.
func (m *raftFSM) persistFirst(sink raft.SnapshotSink, image Image) error {
	if image == nil {
		// The state may already have readers, such as the pump that feeds a store.
		m.lockState()
		var err error
		image, err = m.sm.Image()
		m.unlockState()
		if err != nil {
			return errors.Join(err, sink.Cancel())
		}
	}
	first := &fsmSnapshot{machine: m, image: image, applied: firstIndex}
	defer first.Close()
	if err := first.write(sink); err != nil {
		return err
	}
	m.restored(firstIndex)
	return nil
}

// exportWriter aborts a long export when the group closes, and throttles the export unless the log
// is growing quickly.
type exportWriter struct {
	w       io.Writer
	machine *raftFSM
	job     pace.Job
	n       int64
}

func (e *exportWriter) Write(p []byte) (int, error) {
	if e.machine.stopped() {
		return 0, ErrGroupClosed
	}
	if e.machine.logBytes.Load() < e.machine.snapshotEvery.Load()/2 {
		e.job.Step()
	}
	n, err := e.w.Write(p)
	e.n += int64(n)
	e.machine.unwritten.Add(-int64(n))
	return n, err
}

// cancelableWriter fails with errSuperseded once canceled is set.
type cancelableWriter struct {
	w        io.Writer
	canceled *atomic.Bool
}

func (c cancelableWriter) Write(p []byte) (int, error) {
	if c.canceled.Load() {
		return 0, errSuperseded
	}
	return c.w.Write(p)
}

// restoreReader counts and throttles the bytes of a restore. It releases stateSem while it sleeps.
type restoreReader struct {
	from    io.Reader
	machine *raftFSM
	job     pace.Job
	n       int64
}

func (r *restoreReader) Read(p []byte) (int, error) {
	if delay := r.job.Due(); delay > 0 {
		<-r.machine.stateSem
		r.job.Throttle(delay)
		r.machine.stateSem <- struct{}{}
	}
	n, err := r.from.Read(p)
	r.n += int64(n)
	return n, err
}

// signal does a non-blocking send on a one-slot channel.
func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
