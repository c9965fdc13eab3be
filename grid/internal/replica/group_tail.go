package replica

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// maxTailBytes limits the commands in the unsynced tail, as counted by entrySize. Together with the
// submitted commands that share its entry, that stays well below MaxCommandBytes.
const maxTailBytes = 4 << 20

// errUnlogged means that the state has changes that are missing from the log.
var errUnlogged = errors.New("replica: the log lacks what has been applied")

// unsyncedTail holds the commands that callers have already applied but that are not in the log
// yet. This is the single-member fast path for a log on disk: apply first, log afterwards. With one
// replica nothing can outvote the leader, so an accepted command is certain to commit unless the
// disk fails. Callers run concurrently with each other and with the fsync, and everything that they
// apply during one fsync goes into the next entry. After a restart, that entry is replayed like any
// other.
//
// Three rules keep the log consistent with the state:
//
//   - No change is exposed before it is durable. A caller that has written or read the state waits
//     for a Receipt before it replies.
//   - The log has the same order as the state. Callers are blocked while an entry with submitted
//     commands is in flight, and that entry carries the tail ahead of those commands. After an
//     entry with an unknown outcome, the fast path is closed until another entry has been applied.
//   - A snapshot matches a log index. Callers are blocked until the tail is logged and the state
//     has been captured.
//
// If raft rejects a tail, the state is lost: nothing more is applied or acknowledged.
type unsyncedTail struct {
	open        atomic.Bool
	opened      atomic.Bool                  // it has been open at some point
	ended       atomic.Bool                  // closed permanently, because raft was restarted after a snapshot
	holds       atomic.Int32                 // changed under mu
	newest      atomic.Pointer[Receipt]      // nil if everything is logged
	inflight    atomic.Pointer[inflightTail] // the next entry to be applied, if it carries a tail
	onSnapshot  atomic.Pointer[func()]       // called once a snapshot has captured the state
	snapshotSem chan struct{}                // one-slot semaphore; serializes snapshots

	mu struct {
		sync.Mutex
		commands []queuedCommand // point into buf, or into its array from before it grew
		buf      []byte
		bytes    int
		receipt  *Receipt        // for commands; nil if there are none
		held     *blockedCallers // currently blocked; nil if none
		let      *blockedCallers // released last; some may not have entered yet
	}
}

// blockedCallers is a set of callers that are blocked and released together.
type blockedCallers struct {
	released chan struct{}
	pending  sync.WaitGroup
}

// Receipt is a sync future: it completes when commands that were already applied are durable in the
// log. See [Group.Log].
type Receipt struct {
	done chan struct{}
	err  error
}

// Done returns a channel that is closed when the commands and all earlier ones are on disk, or when
// logging them has failed.
func (r *Receipt) Done() <-chan struct{} { return r.done }

// Err returns nil or an error that matches ErrIndeterminate. It is valid once Done is closed.
func (r *Receipt) Err() error { return r.err }

// inflightTail is a tail that has been proposed to raft and is not logged yet.
type inflightTail struct {
	commands  []queuedCommand
	buf       []byte
	receipt   *Receipt
	logged    func() // see GroupConfig.OnTail
	entry     []byte
	submitted [][]byte // submitted commands, which follow the tail in the entry
}

// EnterLogging is like Enter, for a single-replica group with a log on disk and GroupConfig.OnTail.
// The caller must pass each change to Log. EnterLogging blocks while submitted commands are in
// flight, and returns false if ctx ends or Timing.Election passes first.
func (g *Group) EnterLogging(ctx context.Context) bool {
	t := &g.machine.tail
	var blocked *blockedCallers
	var timeout <-chan time.Time
	for t.open.Load() {
		g.machine.gate.RLock()
		held, open := t.holds.Load() > 0, t.open.Load() && g.leading.Load() != 0 && !g.machine.gate.paused.Load()
		blocked.done()
		if open && !held {
			return true
		}
		g.machine.gate.RUnlock()
		if !open {
			return false
		}
		if blocked = t.join(); blocked == nil {
			continue
		}
		if timeout == nil {
			timeout = time.After(g.cfg.Timing.Election)
		}
		select {
		case <-blocked.released:
			continue
		case <-timeout:
		case <-g.stop:
		case <-ctx.Done():
		}
		break
	}
	blocked.done()
	return false
}

// Log adds a copy of command to the unsynced tail. Call it between EnterLogging and Leave, just
// before applying the command. Commands for the same part of the state must be logged in the order
// in which they are applied.
//
// Log does not block. It returns nil if too much data is waiting for the disk. In that case do not
// apply the command; you may Submit it instead.
func (g *Group) Log(command []byte) *Receipt {
	t := &g.machine.tail
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.mu.bytes+entrySize(command) > maxTailBytes {
		return nil
	}
	at := len(t.mu.buf)
	t.mu.buf = append(t.mu.buf, command...)
	t.mu.commands = append(t.mu.commands, queuedCommand{command: t.mu.buf[at:]})
	t.mu.bytes += entrySize(command)
	if t.mu.receipt == nil {
		t.mu.receipt = &Receipt{done: make(chan struct{})}
		t.newest.Store(t.mu.receipt)
		g.queue.nudge()
	}
	return t.mu.receipt
}

// Unlogged returns the Receipt for everything applied so far, or nil if all of it is logged. In a
// group with OnTail, a caller that has read the state must wait for this Receipt before it exposes
// what it read. Neither Inspect nor Confirm waits for it.
func (g *Group) Unlogged() *Receipt { return g.machine.tail.newest.Load() }

// Logged waits for the Receipt that Unlogged returns. It fails with ErrIndeterminate, which wraps
// ctx's error if ctx ended first.
func (g *Group) Logged(ctx context.Context) error {
	r := g.Unlogged()
	if r == nil {
		return nil
	}
	select {
	case <-r.done:
		return r.err
	case <-ctx.Done():
		return indeterminate(ctx.Err())
	}
}

// drainTail blocks until everything that callers have applied is logged. New callers must already
// be blocked, or the fast path closed.
func (g *Group) drainTail(ctx context.Context) error {
	if !g.machine.tail.opened.Load() {
		return nil
	}
	g.machine.gate.Lock() // Wait for the last caller to leave.
	r := g.Unlogged()
	g.machine.gate.Unlock()
	if r == nil {
		return nil
	}
	return g.Logged(ctx)
}

// join adds the caller to the blocked callers. It returns nil if the last hold has been released.
func (t *unsyncedTail) join() *blockedCallers {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.holds.Load() == 0 {
		return nil
	}
	if t.mu.held == nil {
		t.mu.held = &blockedCallers{released: make(chan struct{})}
	}
	t.mu.held.pending.Add(1)
	return t.mu.held
}

// done records that one blocked caller has entered or given up. c may be nil.
func (c *blockedCallers) done() {
	if c != nil {
		c.pending.Done()
	}
}

// hold blocks new callers until release. It first lets the callers from the previous hold enter, so
// that they do not starve.
func (t *unsyncedTail) hold() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if let := t.mu.let; let != nil {
		t.mu.let = nil
		t.mu.Unlock()
		let.pending.Wait()
		t.mu.Lock()
	}
	t.holds.Add(1)
}

func (t *unsyncedTail) release() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.holds.Add(-1) == 0 && t.mu.held != nil {
		close(t.mu.held.released)
		t.mu.held, t.mu.let = nil, t.mu.held
	}
}

// openTail opens the fast path if the group has a single replica. The proposer calls it when
// everything it has proposed is applied.
func (g *Group) openTail() {
	t := &g.machine.tail
	if g.cfg.OnTail == nil || g.cfg.Storage.ring != nil || t.open.Load() {
		return
	}
	select {
	case s := <-g.singleVoter:
		if s.others == 0 && !t.ended.Load() && len(g.current.Load().servers()) == 1 {
			t.opened.Store(true)
			t.open.Store(true)
		}
		g.singleVoter <- s
	default: // A replica is being added.
	}
}

// takeTail moves the tail into f, swapping buffers with it, and reports whether the tail had any
// commands. If a hold is active, no caller is inside afterwards.
func (g *Group) takeTail(f *inflightTail) bool {
	t := &g.machine.tail
	if !t.opened.Load() {
		return false
	}
	g.machine.gate.Lock()
	defer g.machine.gate.Unlock()
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.mu.receipt == nil {
		return false
	}
	f.commands, t.mu.commands = t.mu.commands, f.commands[:0]
	f.buf, t.mu.buf = t.mu.buf, f.buf[:0]
	f.receipt, t.mu.receipt, t.mu.bytes = t.mu.receipt, nil, 0
	f.logged = g.cfg.OnTail()
	return true
}

// proposeTail logs a tail, followed by the submitted commands in batch, and returns the replies to
// batch. It keeps waiting if the disk hangs, because no other replica could take over.
func (g *Group) proposeTail(f *inflightTail, batch []queuedCommand, p *entryCompressor) ([][]byte, error) {
	if len(batch) > 0 && len(batch[0].command) > maxEntryBytes {
		if _, err := g.proposeTail(f, nil, p); err != nil {
			return nil, &NotLeaderError{}
		}
		return g.proposeEntry(batch, p)
	}
	for _, w := range batch {
		f.submitted = append(f.submitted, w.command)
	}
	f.commands = append(f.commands, batch...)
	f.entry = g.encode(f.commands, p)
	defer f.reset()
	g.machine.tail.inflight.Store(f)
	in, err := g.current.Load(), g.stoppedError()
	var future raft.ApplyFuture
	if !g.machine.deferred.isLost() && in.acquire() {
		future = in.raft.Apply(f.entry, 0)
		err = future.Error()
		in.release()
	}
	if g.machine.abandonTail(f) && (errors.Is(err, raft.ErrNotLeader) || errors.Is(err, raft.ErrLeadershipLost)) {
		g.cfg.OnTailLost(fmt.Errorf("%w (start the member again: it goes on from its log): %w", errUnlogged, err))
	}
	if err != nil {
		return nil, indeterminate(err)
	}
	replies, applied := future.Response().([][]byte)
	if !applied {
		return nil, indeterminate(errNoState)
	}
	return replies, nil
}

// reset clears f. It keeps the buffers for reuse unless they are large.
func (f *inflightTail) reset() {
	if cap(f.buf) > maxTailBytes/4 {
		*f = inflightTail{}
		return
	}
	clear(f.commands)
	clear(f.submitted)
	*f = inflightTail{commands: f.commands[:0], buf: f.buf[:0], submitted: f.submitted[:0]}
}

// applyTail is applyEntry for the entry that carries f: it completes the Receipt and applies only
// the submitted commands. The caller holds stateSem.
func (m *raftFSM) applyTail(f *inflightTail, l *raft.Log) [][]byte {
	if !bytes.Equal(l.Data, f.entry) {
		panic(fmt.Sprintf("replica: entry %d of term %d has overtaken what was applied before it", l.Index, l.Term))
	}
	m.tail.inflight.Store(nil)
	f.logged()
	m.tail.newest.CompareAndSwap(f.receipt, nil)
	close(f.receipt.done)
	if len(f.submitted) == 0 {
		return nil
	}
	return m.applyCommands(l.Index, f.submitted)
}

// abandonTail marks the state as lost if f's entry was not applied, and reports whether it did so.
func (m *raftFSM) abandonTail(f *inflightTail) bool {
	if m.tail.inflight.Load() == nil {
		return false
	}
	m.lockState()
	defer m.unlockState()
	if m.tail.inflight.Swap(nil) == nil {
		return false
	}
	m.tail.open.Store(false)
	m.deferred.finish(true)
	f.receipt.err = indeterminate(errUnlogged)
	close(f.receipt.done)
	return true
}

// snapshot makes raft take a snapshot once the log has caught up with the state. In a group that
// can have a tail, it skips the snapshot if wanted returns false after the wait for an earlier one.
func (g *Group) snapshot(r *raft.Raft, wanted func() bool) error {
	t := &g.machine.tail
	if g.cfg.OnTail == nil || g.cfg.Storage.ring != nil {
		return r.Snapshot().Error()
	}
	t.snapshotSem <- struct{}{} // raft takes one snapshot at a time; do not block callers during the previous one
	defer func() { <-t.snapshotSem }()
	if !wanted() {
		return nil
	}
	t.hold()
	release := sync.OnceFunc(t.release)
	defer release()
	if err := g.drainTail(context.Background()); err != nil {
		return err
	}
	t.onSnapshot.Store(&release)
	return r.Snapshot().Error()
}

// closeTail blocks callers permanently, and waits up to Timing.Lease for the tail to reach the
// disk.
func (g *Group) closeTail() {
	g.machine.tail.hold()
	ctx, cancel := context.WithTimeout(context.Background(), g.cfg.Timing.Lease)
	defer cancel()
	_ = g.drainTail(ctx) // the Receipts report any failure
}
