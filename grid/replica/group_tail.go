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

// maxTailBytes bounds the commands of a tail, as entrySize counts them. With those that share its
// entry that is well below MaxCommandBytes.
const maxTailBytes = 4 << 20

// errUnlogged says that the state has changes that the log does not have.
var errUnlogged = errors.New("replica: the log lacks what has been applied")

// unsyncedTail is the commands that callers have applied themselves and the log does not have yet. A
// group on disk with one replica allows that: nobody can outvote it, so a command that it takes
// up is as good as agreed on, unless the disk fails. Callers work beside each other and beside
// the disk, and all that they have done meanwhile goes into the next entry. A start applies
// that entry like any other.
//
// Three rules make the log say what has happened:
//
//   - Nothing is told before the log has it. Who has changed the state or looked at it waits for
//     a Receipt first.
//   - The order of the log is that of the state. So callers are held while an entry of submitted
//     commands is on its way, which takes the tail with it, ahead of them; and they are shut out
//     after one whose outcome is unknown, until another has been applied.
//   - A snapshot is of a place in the log. So callers are held until it is cut, behind the tail.
//
// If the log refuses a tail, the state is lost: nothing more is applied or told.
type unsyncedTail struct {
	open        atomic.Bool
	opened      atomic.Bool                  // it has been open
	ended       atomic.Bool                  // it does not open again: raft is started anew
	holds       atomic.Int32                 // changed under mu
	newest      atomic.Pointer[Receipt]      // nil: the log has everything
	inflight    atomic.Pointer[inflightTail] // the entry that comes next, if it has a tail
	onSnapshot  atomic.Pointer[func()]       // is called when a snapshot has been cut
	snapshotSem chan struct{}                // one slot; who fills it takes a snapshot

	mu struct {
		sync.Mutex
		commands []queuedCommand // in buf, or in what that was before it grew
		buf      []byte
		bytes    int
		receipt  *Receipt        // of commands; nil if there are none
		held     *blockedCallers // nil: nobody is
		let      *blockedCallers // were held last, and may still be on their way in
	}
}

// blockedCallers is callers who are held together.
type blockedCallers struct {
	released chan struct{}
	pending  sync.WaitGroup
}

// Receipt says when the log has commands that were applied before: see [Group.Log].
type Receipt struct {
	done chan struct{}
	err  error
}

// Done is closed when the disk has the commands and all before them, or has failed.
func (r *Receipt) Done() <-chan struct{} { return r.done }

// Err is nil or an ErrIndeterminate, once Done is closed.
func (r *Receipt) Err() error { return r.err }

// inflightTail is a tail on its way into the log.
type inflightTail struct {
	commands  []queuedCommand
	buf       []byte
	receipt   *Receipt
	logged    func() // see GroupConfig.OnTail
	entry     []byte
	submitted [][]byte // follow the tail in the entry
}

// EnterLogging is Enter for a group on disk that has no other replica, and has OnTail. The
// caller tells Log of each change. It waits while submitted commands are on their way, but no
// longer than ctx or Timing.Election allow.
func (g *Group) EnterLogging(ctx context.Context) bool {
	t := &g.machine.tail
	var blocked *blockedCallers
	var timeout <-chan time.Time
	for t.open.Load() {
		g.machine.gate.RLock()
		held, open := t.holds.Load() > 0, t.open.Load() && g.leading.Load() != 0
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

// Log takes a command that the caller is about to apply, between EnterLogging and Leave, and copies it.
// Commands for the same part of the state have to come in the order in which they are applied.
// It does not block. If it returns nil, too much waits for the disk: the command must not be
// applied, and may be submitted.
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

// Unlogged returns the receipt for all that has been applied until now, nil if the log has it.
// Whoever has looked at the state of a group with OnTail waits for it before telling anybody what
// was there. Neither Inspect nor Confirm does.
func (g *Group) Unlogged() *Receipt { return g.machine.tail.newest.Load() }

// Logged waits for what Unlogged returns. It fails with ErrIndeterminate, together with ctx's
// error if ctx has ended first.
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

// drainTail returns when the log has all that callers have applied, who are held or shut out.
func (g *Group) drainTail(ctx context.Context) error {
	if !g.machine.tail.opened.Load() {
		return nil
	}
	g.machine.gate.Lock() // The last one has left.
	r := g.Unlogged()
	g.machine.gate.Unlock()
	if r == nil {
		return nil
	}
	return g.Logged(ctx)
}

// join adds the caller to those who are held. It returns nil if nobody is any more.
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

// done says that one of the crowd, which may be nil, is inside or has gone.
func (c *blockedCallers) done() {
	if c != nil {
		c.pending.Done()
	}
}

// hold keeps callers outside until release. Those who were held before have their turn first.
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

// openTail lets callers in if the group is alone. The proposer calls it when all that it has
// proposed is applied.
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

// takeTail takes what callers have applied into f, whose memory they get in exchange, and
// reports whether there was anything. The last caller has left then, if they are held.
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

// proposeTail puts a tail into the log, with commands that were submitted, and returns the
// replies to these. It waits for a disk that hangs: no other replica could lead instead.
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

// reset keeps no more of a flight than memory for the next, and not too much of that.
func (f *inflightTail) reset() {
	if cap(f.buf) > maxTailBytes/4 {
		*f = inflightTail{}
		return
	}
	clear(f.commands)
	clear(f.submitted)
	*f = inflightTail{commands: f.commands[:0], buf: f.buf[:0], submitted: f.submitted[:0]}
}

// applyTail is applyEntry for the entry of a flight. The caller has the turn.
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

// abandonTail gives the state up unless a flight has landed, and reports whether it did.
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

// snapshot has raft take a snapshot when the log has all that the state has, unless it is not
// wanted any more when its turn has come.
func (g *Group) snapshot(r *raft.Raft, wanted func() bool) error {
	t := &g.machine.tail
	if g.cfg.OnTail == nil || g.cfg.Storage.ring != nil {
		return r.Snapshot().Error()
	}
	t.snapshotSem <- struct{}{} // raft takes one at a time, and callers are not held for the one before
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

// closeTail holds callers for good, and gives the disk some time for what they have applied.
func (g *Group) closeTail() {
	g.machine.tail.hold()
	ctx, cancel := context.WithTimeout(context.Background(), g.cfg.Timing.Lease)
	defer cancel()
	_ = g.drainTail(ctx) // their receipts tell
}
