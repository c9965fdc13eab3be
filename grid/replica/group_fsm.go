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

	"github.com/spacegrid/spacegrid/internal/pace"
)

// A snapshot is format(1) | applied (8, big endian) | what Image.Export writes.
// Its checksum is the snapshot store's.
const (
	snapshotFormat = 1
	snapshotHeader = 9
)

// entryOverhead is what an entry is taken to need beside its data, in bytes,
// when the log since the last snapshot is measured.
const entryOverhead = 64

// raftFSM is the state machine as raft sees it. It adds what raft does not
// keep: how far the state really is, in entries that everybody sees, and turns
// at the state for those who want to look at it between two entries.
type raftFSM struct {
	sm StateMachine
	// snapshotDue gets a value when enough log was applied to want a snapshot.
	snapshotDue chan struct{}
	// snapshotEvery is how many bytes of log are applied between snapshots: least, or a part of
	// what the last one took if that is more and the log has room for it.
	snapshotEvery      atomic.Int64
	minEvery, maxEvery int64
	logBytes           atomic.Int64
	deferred           deferredEntries
	onStateLost        func(error)     // told when the state cannot be had; not nil
	onUnread           func(error)     // told of an entry that a later program has written
	spawn              func(func())    // starts a goroutine that the group waits for
	stop               <-chan struct{} // closed when the group closes

	// stateSem has one slot; who fills it has the state to itself. A channel and
	// not a lock, so that waiting for it can be given up.
	stateSem chan struct{}
	gate     fastPathGate
	tail     unsyncedTail
	applied  atomic.Uint64
	covered  atomic.Uint64 // by the newest snapshot
	// replaying is set while entries are applied aside: who led now could not serve yet.
	replaying   atomic.Bool
	lastAtStart atomic.Uint64 // index of the last entry that the log had when raft started
	// configured is at or after the last change of the group's members.
	configured   atomic.Uint64
	scratch      [][]byte // of ApplyBatch
	decompressor entryDecompressor

	mu struct {
		sync.Mutex
		moved chan struct{} // closed when applied grows; nil while nobody waits
		// starting is set while raft starts; unreadable is then why the newest
		// snapshot was not restored.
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

// ApplyBatch applies committed entries in order. The response to a command
// entry is its replies, or nil while there is no state.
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
		m.replayInBackground(logs) // nobody waits for a response
		return responses
	}
	for i, l := range logs {
		m.lockState()
		if !m.tail.opened.Load() || !m.deferred.isLost() { // a tail may have been abandoned meanwhile
			responses[i] = m.applyLog(l)
		}
		m.unlockState()
	}
	m.notifyApplied()
	return responses
}

// lockState waits for the state and has it alone until give.
func (m *raftFSM) lockState() {
	m.stateSem <- struct{}{}
	m.gate.Lock()
}

func (m *raftFSM) unlockState() {
	m.gate.Unlock()
	<-m.stateSem
}

// applyLog applies one entry. The caller has the turn.
func (m *raftFSM) applyLog(l *raft.Log) (response any) {
	size := len(l.Data)
	if l.Type == raft.LogCommand {
		replies := m.applyEntry(l)
		response, size = replies, replayCost(l.Data, len(replies))
	}
	m.applied.Store(l.Index)
	m.countLogBytes(int64(size) + entryOverhead)
	return response
}

// applyEntry applies the commands of one entry. An entry that does not verify
// is not what was agreed on: to go on would be to differ from the others.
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

// countLogBytes measures the log since the last snapshot.
func (m *raftFSM) countLogBytes(bytes int64) {
	if m.logBytes.Add(bytes); m.overdue() {
		signal(m.snapshotDue)
	}
}

// overdue tells whether enough was applied for a snapshot.
func (m *raftFSM) overdue() bool { return m.logBytes.Load() >= m.snapshotEvery.Load() }

// snapshotDivisor is the part of a snapshot's size that is applied before the next: what a
// large state costs to write is bounded by what changes it, and the log that a start
// replays by the snapshot that it loads.
const snapshotDivisor = 2

// noteSnapshotSize notes what a snapshot takes.
func (m *raftFSM) noteSnapshotSize(bytes int64) {
	m.snapshotEvery.Store(min(max(m.minEvery, bytes/snapshotDivisor), m.maxEvery))
}

// notifyApplied wakes those who wait for applied.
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

// inspect runs fn while nothing is applied.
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

// Snapshot cuts the state.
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
	return &fsmSnapshot{machine: m, image: image, applied: m.applied.Load(), bytes: m.logBytes.Swap(0)}, nil
}

// whileStarting runs start, in which raft restores the newest snapshot. Where that
// fails raft would take the one before, whose log need not be there any more; so
// the first failure stands.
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

// Restore replaces the state by a snapshot's.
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
	m.stateSem <- struct{}{}
	if m.applied.Load() == 0 && m.lastAtStart.Load() == 0 && !m.isStarting() { // a new replica, which nobody misses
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

// restored notes that the state is a snapshot's.
func (m *raftFSM) restored(applied uint64) {
	m.applied.Store(applied)
	m.covered.Store(applied)
	m.configured.Store(applied)
	m.logBytes.Store(0)
}

// fsmSnapshot is a state that was cut for a snapshot. It is the Image of the whole snapshot.
type fsmSnapshot struct {
	machine *raftFSM
	image   Image
	applied uint64
	bytes   int64 // of log since the snapshot before
	size    int64 // of the snapshot, once it is exported
	kept    bool  // by a store in memory, which closes it
	job     pace.Job
}

// snapshotThrottleBudget bounds the rests of a snapshot that is written to disk, or restored by a new replica.
const snapshotThrottleBudget = 30 * time.Second

// Persist writes the snapshot and finishes sink. A store in memory gets the image itself, to
// export it when somebody reads the snapshot.
func (c *fsmSnapshot) Persist(sink raft.SnapshotSink) error {
	memory, ok := sink.(*memorySink)
	if !ok {
		if c.bytes >= c.machine.snapshotEvery.Load() { // it is due by the length of the log, and nobody waits
			c.job = pace.Begin(snapshotThrottleBudget)
		}
		return c.write(sink)
	}
	c.markPersisted() // before the store may close the image; nothing can fail any more
	err := memory.keep(c)
	c.kept = err == nil
	return err
}

// write writes the snapshot and finishes sink.
func (c *fsmSnapshot) write(sink raft.SnapshotSink) error {
	if err := c.Export(sink); err != nil {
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

// markPersisted notes that there is a snapshot.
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

// Close ends the use of the image.
func (c *fsmSnapshot) Close() { c.image.Close() }

// Release ends the use of the cut by raft.
func (c *fsmSnapshot) Release() {
	if !c.kept {
		c.Close()
	}
}

// persistFirst writes the snapshot that founds the group: image, or the present state if
// it is nil. It is exported at once, wherever it is kept: an image that is made by that may
// read from a store that is gone later.
func (m *raftFSM) persistFirst(sink raft.SnapshotSink, image Image) error {
	if image == nil {
		// Others may be looking at the state already, such as a store that is fed.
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

// exportWriter lets Close end a long export, and paces it unless the log grows quickly meanwhile.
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
	return n, err
}

// restoreReader counts what a restore reads. It gives the machine's turn up while its job rests.
type restoreReader struct {
	from    io.Reader
	machine *raftFSM
	job     pace.Job
	n       int64
}

func (r *restoreReader) Read(p []byte) (int, error) {
	if rest := r.job.Due(); rest > 0 {
		<-r.machine.stateSem
		r.job.Rest(rest)
		r.machine.stateSem <- struct{}{}
	}
	n, err := r.from.Read(p)
	r.n += int64(n)
	return n, err
}

// signal makes sure that a channel of one slot has a value.
func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
