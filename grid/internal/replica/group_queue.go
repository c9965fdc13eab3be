package replica

import (
	"context"
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/spacegrid/spacegrid/internal/sys/commitdelay"
	"github.com/spacegrid/spacegrid/internal/sys/thrifty"
)

const (
	// maxWaiting limits a group's proposal queue to about one second of throughput. A longer queue
	// would only add latency.
	maxWaiting = 1 << 16
	// maxWaitingBytes limits the queue by size.
	maxWaitingBytes = 64 << 20
)

// Caller is who waits for the outcome of a command.
type Caller interface {
	// GaveUp reports whether the command is no longer wanted. It must not block.
	GaveUp() bool
}

// queuedCommand is a command waiting to be put into a log entry.
type queuedCommand struct {
	command []byte
	done    func(reply []byte, err error)
	caller  Caller // nil if the command must not be dropped
	since   time.Time
	further int  // the state machine's commands that it has beyond one, if it is a batch
	dropped bool // set by take
}

// proposalQueue is the bounded FIFO queue of a group's submitted commands.
type proposalQueue struct {
	wake      chan struct{}       // one slot; signaled whenever there may be work
	onBacklog func(time.Duration) // GroupConfig.OnBacklog
	delays    commitdelay.Policy  // used only by gather

	mu struct {
		sync.Mutex
		items   []queuedCommand // items before head have been taken
		head    int
		bytes   int
		further int // of all items
		wanted  int // the length at which put ends gather
		nudged  bool
		closed  bool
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
	case q.countLocked() >= maxWaiting, q.lenLocked() > 0 && q.mu.bytes+len(w.command) > maxWaitingBytes:
		return ErrOverloaded
	}
	before := q.countLocked()
	q.mu.items = append(q.mu.items, w)
	q.mu.bytes, q.mu.further = q.mu.bytes+len(w.command), q.mu.further+w.further
	if before == 0 || before < q.mu.wanted && q.countLocked() >= q.mu.wanted {
		signal(q.wake)
	}
	return nil
}

// nudge makes take return even if no command is queued.
func (q *proposalQueue) nudge() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.mu.nudged = true
	signal(q.wake)
}

// take waits for commands and moves the next batch into batch, overwriting it. The batch respects
// the limits commands and bytes, but has at least one command unless the queue was nudged. take
// returns nil once the queue is closed. Commands whose callers have left are marked as dropped, and
// do not count.
//
// It yields the processor first, so that runnable callers can join the batch. Completing an entry
// wakes all of its callers together. Without the yield, the first to submit again would get an
// entry to itself and the others would share the next one, over and over.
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
	n, kept, size := 0, 0, 0
	for ; n < len(items) && kept < commands; n++ {
		w := &items[n]
		if w.dropped = w.caller != nil && w.caller.GaveUp(); !w.dropped {
			if size += entrySize(w.command); kept > 0 && size > bytes {
				break
			}
			kept += 1 + w.further
		}
		q.mu.bytes, q.mu.further = q.mu.bytes-len(w.command), q.mu.further-w.further
	}
	if n < len(items) && q.onBacklog != nil {
		q.onBacklog(time.Since(items[n].since))
	}
	batch = append(batch[:0], items[:n]...)
	q.dropLocked(n)
	return batch
}

// gather delays the next round under load, so that it carries more commands: see package commitdelay. A round of done
// commands has just ended, and backlog others arrived meanwhile.
func (q *proposalQueue) gather(done, backlog int, took time.Duration) {
	d := q.delays.After(done, backlog, took)
	if d.Target == 0 {
		return
	}
	timer := time.NewTimer(d.Limit)
	defer timer.Stop()
	for q.lacks(d.Target) {
		select {
		case <-q.wake:
		case <-timer.C:
			q.delays.Record(d, false)
			return
		}
	}
	q.delays.Record(d, true)
}

// lacks reports whether the queue is open and has fewer than n commands. put then signals when it has n.
func (q *proposalQueue) lacks(n int) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.mu.wanted = n
	return !q.mu.closed && !q.mu.nudged && q.countLocked() < n
}

// idle reports whether the queue is open and has nothing for take.
func (q *proposalQueue) idle() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return !q.mu.closed && !q.mu.nudged && q.lenLocked() == 0
}

// dropLocked removes the first n commands. It compacts the slice only when the remainder is no
// longer than the part already taken, which keeps the copying amortized.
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

// countLocked is lenLocked with a batch counting for each of its commands.
func (q *proposalQueue) countLocked() int { return q.lenLocked() + q.mu.further }

// remaining removes and returns the commands left in a closed queue.
func (q *proposalQueue) remaining() []queuedCommand {
	q.mu.Lock()
	defer q.mu.Unlock()
	items := q.mu.items[q.mu.head:]
	q.mu.items, q.mu.head, q.mu.bytes, q.mu.further = nil, 0, 0, 0
	return items
}

func (q *proposalQueue) len() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.countLocked()
}

func (q *proposalQueue) close() {
	q.mu.Lock()
	q.mu.closed = true
	q.mu.Unlock()
	signal(q.wake)
}

// Submit queues a command to be replicated and applied. It never blocks. done is called exactly
// once, with the reply or with an error:
//
//   - NotLeaderError, ErrOverloaded, ErrCommandTooLarge, ErrGroupClosed: the command was not
//     accepted;
//   - ErrIndeterminate: the command may or may not take effect, now or later.
//
// done must not block or call Close. If the command is rejected immediately (ErrOverloaded,
// ErrCommandTooLarge, ErrGroupClosed), done is called before Submit returns. Otherwise a single
// goroutine of the group calls it, in submission order, which is also the order in which commands
// are applied. The group retains command until then. The callback owns reply.
func (g *Group) Submit(command []byte, done func(reply []byte, err error)) {
	g.submit(queuedCommand{command: command, done: done})
}

// SubmitFor is like Submit, but drops the command if its caller has given up before it is put into an
// entry. done then gets ErrOverloaded, possibly before the outcomes of earlier commands.
func (g *Group) SubmitFor(caller Caller, command []byte, done func(reply []byte, err error)) {
	g.submit(queuedCommand{command: command, done: done, caller: caller})
}

// SubmitBatch is [Group.SubmitFor] for a command that the state machine applies as n commands. It counts as so many for
// the limits of the queue and of an entry.
func SubmitBatch(g *Group, caller Caller, command []byte, n int, done func(reply []byte, err error)) {
	g.submit(queuedCommand{command: command, done: done, caller: caller, further: n - 1})
}

func (g *Group) submit(w queuedCommand) {
	err := ErrCommandTooLarge
	if w.since = time.Now(); len(w.command) <= MaxCommandBytes {
		err = g.queue.put(w)
	}
	if err != nil {
		w.done(nil, err)
	}
}

// Propose is the blocking form of Submit. If ctx ends first, it returns ErrIndeterminate wrapping
// ctx's error, and the group may still read command afterwards.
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

// propose is the group commit loop. Until Close, it batches queued commands into a log entry, waits
// for the result and completes the commands. One entry is in flight at a time: a lone command is
// sent immediately, and commands that arrive meanwhile share the next entry. More entries in flight
// would only make the batches smaller.
func (g *Group) propose() {
	batch := []queuedCommand{}
	var p entryCompressor
	var f inflightTail
	var voters []thrifty.Follower
	g.queue.onBacklog = g.cfg.OnBacklog
	for {
		commands, bytes := p.limits()
		batch = g.queue.take(batch, commands, bytes)
		if batch == nil {
			break
		}
		batch = slices.DeleteFunc(batch, func(w queuedCommand) bool {
			if w.dropped {
				w.done(nil, ErrOverloaded)
			}
			return w.dropped
		})
		began := time.Now()
		g.pacer.beginRound(began)
		replies, err := g.proposeNext(&f, batch, &p)
		done, backlog, took := len(batch), g.queue.len(), time.Since(began)
		for _, w := range batch {
			done += w.further
		}
		voters = g.appendOtherVoters(voters[:0])
		g.pacer.endRound(took, done+backlog, voters)

		for i, w := range batch {
			if err != nil {
				w.done(nil, err)
			} else {
				w.done(replies[i], nil)
			}
		}
		clear(batch)
		g.queue.gather(done, backlog, took)
	}
	for _, w := range g.queue.remaining() {
		w.done(nil, ErrGroupClosed)
	}
	_, _ = g.proposeNext(&f, nil, &p) // flush a tail that Close did not wait for; its Receipt gets the result
}

// proposeNext commits one entry with the unsynced tail and the batch. Either may be empty.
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

// encode encodes commands as a log entry, with compression if it is enabled.
func (g *Group) encode(commands []queuedCommand, p *entryCompressor) []byte {
	if g.cfg.Packs != nil && g.cfg.Packs() {
		return p.entry(commands)
	}
	return encodeEntry(commands)
}

// proposeEntry commits one entry and returns its replies.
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
		return nil, ErrOverloaded // Apply backpressure before the log is full, which would make raft step down.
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
