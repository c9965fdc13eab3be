package replica

import (
	"context"
	"runtime"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

const (
	// maxWaiting bounds the commands that wait for one group: a second or so of
	// what a group can do. More would only make everybody wait longer.
	maxWaiting = 1 << 16
	// maxWaitingBytes bounds them by size.
	maxWaitingBytes = 64 << 20
)

// queuedCommand is a command that waits to be put into an entry.
type queuedCommand struct {
	command []byte
	done    func(reply []byte, err error)
}

// proposalQueue holds the commands that wait for a group, in the order of Submit.
type proposalQueue struct {
	wake chan struct{} // one slot; has a value whenever there may be work

	mu struct {
		sync.Mutex
		items  []queuedCommand // of which those below head are taken
		head   int
		bytes  int
		nudged bool
		closed bool
	}
}

func newProposalQueue() *proposalQueue { return &proposalQueue{wake: make(chan struct{}, 1)} }

// put appends a command.
func (q *proposalQueue) put(w queuedCommand) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	switch {
	case q.mu.closed:
		return ErrGroupClosed
	case q.lenLocked() >= maxWaiting, q.lenLocked() > 0 && q.mu.bytes+len(w.command) > maxWaitingBytes:
		return ErrOverloaded
	}
	q.mu.items = append(q.mu.items, w)
	q.mu.bytes += len(w.command)
	if q.lenLocked() == 1 {
		signal(q.wake)
	}
	return nil
}

// nudge has take return, also without a command.
func (q *proposalQueue) nudge() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.mu.nudged = true
	signal(q.wake)
}

// take waits for commands and moves so many of them and so many bytes at most to batch, which it
// overwrites; one in any case, unless it was nudged. It returns nil once the queue is closed.
//
// Before it takes them it lets those run who are ready to. When an entry is answered all
// its callers are; the first to come with its next command would else go by itself, and
// the others together after it, time and again.
func (q *proposalQueue) take(batch []queuedCommand, commands, bytes int) []queuedCommand {
	for q.idle() {
		<-q.wake
	}
	runtime.Gosched()
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.mu.closed {
		return nil
	}
	q.mu.nudged = false
	items := q.mu.items[q.mu.head:]
	n, size := 0, 0
	for ; n < min(len(items), commands); n++ {
		command := items[n].command
		if size += entrySize(command); n > 0 && size > bytes {
			break
		}
		q.mu.bytes -= len(command)
	}
	batch = append(batch[:0], items[:n]...)
	q.dropLocked(n)
	return batch
}

// idle tells whether there is nothing to take, and more may come.
func (q *proposalQueue) idle() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return !q.mu.closed && !q.mu.nudged && q.lenLocked() == 0
}

// dropLocked removes the first n commands. What is left moves to the front when
// it is no more than what was taken, so that each command moves once at most.
func (q *proposalQueue) dropLocked(n int) {
	clear(q.mu.items[q.mu.head:][:n])
	q.mu.head += n
	if left := q.lenLocked(); left <= q.mu.head {
		copy(q.mu.items, q.mu.items[q.mu.head:])
		clear(q.mu.items[q.mu.head:])
		q.mu.items, q.mu.head = q.mu.items[:left], 0
	}
}

func (q *proposalQueue) lenLocked() int { return len(q.mu.items) - q.mu.head }

// remaining returns what was never taken from a closed queue.
func (q *proposalQueue) remaining() []queuedCommand {
	q.mu.Lock()
	defer q.mu.Unlock()
	items := q.mu.items[q.mu.head:]
	q.mu.items, q.mu.head, q.mu.bytes = nil, 0, 0
	return items
}

func (q *proposalQueue) len() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.lenLocked()
}

func (q *proposalQueue) close() {
	q.mu.Lock()
	q.mu.closed = true
	q.mu.Unlock()
	signal(q.wake)
}

// Submit asks for a command to be agreed on and applied. It never blocks. done
// is called exactly once with the reply, or with what is known otherwise:
//
//   - NotLeaderError, ErrOverloaded, ErrCommandTooLarge, ErrGroupClosed: the
//     command was not taken up;
//   - ErrIndeterminate: it may or may not take effect, now or later.
//
// done must not block, and must not call Close. A command that is refused on
// the spot (ErrOverloaded, ErrCommandTooLarge, ErrGroupClosed) has its done
// called before Submit returns; all others have it called by one goroutine of
// the group, in the order in which they were submitted. That is also the order
// in which they are applied. The group keeps command until then; reply is the
// receiver's.
func (g *Group) Submit(command []byte, done func(reply []byte, err error)) {
	err := ErrCommandTooLarge
	if len(command) <= MaxCommandBytes {
		err = g.queue.put(queuedCommand{command, done})
	}
	if err != nil {
		done(nil, err)
	}
}

// Propose is Submit that waits. When ctx ends first, it returns
// ErrIndeterminate together with ctx's error, and command may still be read.
func (g *Group) Propose(ctx context.Context, command []byte) ([]byte, error) {
	type outcome struct {
		reply []byte
		err   error
	}
	answer := make(chan outcome, 1)
	g.Submit(command, func(reply []byte, err error) { answer <- outcome{reply, err} })
	select {
	case o := <-answer:
		return o.reply, o.err
	case <-ctx.Done():
		return nil, indeterminate(ctx.Err())
	}
}

// propose puts the waiting commands into log entries, one entry at a time, and
// answers them, until Close. A lone command goes at once; those that come while
// an entry is on its way share the next. More entries in flight would only make
// smaller ones.
func (g *Group) propose() {
	batch := []queuedCommand{}
	var p entryCompressor
	var f inflightTail
	for {
		commands, bytes := p.limits()
		batch = g.queue.take(batch, commands, bytes)
		if batch == nil {
			break
		}
		replies, err := g.proposeNext(&f, batch, &p)
		for i, w := range batch {
			if err != nil {
				w.done(nil, err)
			} else {
				w.done(replies[i], nil)
			}
		}
		clear(batch)
	}
	for _, w := range g.queue.remaining() {
		w.done(nil, ErrGroupClosed)
	}
	_, _ = g.proposeNext(&f, nil, &p) // a tail that Close has not waited for; its receipt tells
}

// proposeNext has one entry agreed on: the tail and the batch, of which either may be empty.
func (g *Group) proposeNext(f *inflightTail, batch []queuedCommand, p *entryCompressor) (replies [][]byte, err error) {
	t := &g.machine.tail
	if len(batch) > 0 {
		t.hold()
		defer t.release()
	}
	began := time.Now()
	switch {
	case g.takeTail(f):
		replies, err = g.proposeTail(f, batch, p)
	case len(batch) > 0:
		replies, err = g.proposeEntry(batch, p)
	default:
		return nil, nil
	}
	if err != nil {
		t.open.Store(false)
		return nil, err
	}
	if g.cfg.OnCommit != nil {
		g.cfg.OnCommit(time.Since(began))
	}
	g.openTail()
	return replies, nil
}

// encode returns the entry of some commands.
func (g *Group) encode(commands []queuedCommand, p *entryCompressor) []byte {
	if g.cfg.Packs != nil && g.cfg.Packs() {
		return p.entry(commands)
	}
	return encodeEntry(commands)
}

// proposeEntry has one entry agreed on and returns its replies.
func (g *Group) proposeEntry(batch []queuedCommand, p *entryCompressor) ([][]byte, error) {
	in := g.current.Load()
	if !in.acquire() {
		return nil, &NotLeaderError{}
	}
	defer in.release()
	if in.raft.State() != raft.Leader {
		return nil, in.notLeader()
	}
	if in.diskHung() {
		return nil, &NotLeaderError{}
	}
	if r := g.cfg.Storage.ring; r != nil && r.Bytes() > r.Limit()*7/8 {
		return nil, ErrOverloaded // Before raft meets the end of its log, and steps down.
	}
	future := in.raft.Apply(g.encode(batch, p), g.cfg.Timing.Election)
	if err := in.outcome(g.awaitCommit(in, future)); err != nil {
		return nil, err
	}
	replies, applied := future.Response().([][]byte)
	if !applied {
		return nil, indeterminate(errNoState)
	}
	return replies, nil
}
