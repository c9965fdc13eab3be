package router

import (
	"cmp"
	"context"
	"errors"
	"hash/maphash"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
)

const (
	// minCallsToCoalesce is the number of calls in a shared request that turns on coalescing for the
	// following requests. Smaller batches rarely have two calls for the same partition.
	minCallsToCoalesce = 32
	// maxCoalescedOps and maxCoalescedBytes limit the size of a coalesced command.
	maxCoalescedOps   = 64
	maxCoalescedBytes = 128 << 10
	// coalesceDeadlineSlack is how far a call's deadline may differ from that of the first call in
	// its command. The command's deadline is moved earlier by the same amount, so it is never later
	// than that of a caller's own command.
	coalesceDeadlineSlack = 500 * time.Millisecond
)

// coalescedCommand combines the plain writes of several callers into one command. That amortizes
// the fixed costs of a command: its identity, admission and deduplication record.
//
// Each caller's results are a slice of the reply. If the command had no effect, for example because
// one write was not permitted, each caller falls back to a command of its own. If the outcome is
// unknown, each caller retries the whole coalesced command until its own deadline.
type coalescedCommand struct {
	partition space.PartitionID
	id        commandIdentity
	body      []byte // nil if the command got no identity; it is not sent then
	// refs counts the calls that may still need the reply.
	refs atomic.Int32

	// The flushing caller sets reply and err before it wakes the others.
	reply space.Reply
	err   error
}

// opRange locates a call's operations in a coalesced command.
type opRange struct {
	command *coalescedCommand
	offset  int
}

// commandBuilder accumulates the operations of a coalesced command.
type commandBuilder struct {
	*coalescedCommand
	end  time.Time // deadline of the first call
	ops  []space.Op
	keys []uint64 // hashes of the keys
	size int
	// isolated is set if any of the calls is Isolated. A lock then aborts the coalesced command, and
	// each call falls back to a command of its own.
	isolated bool
}

// writeCoalescer coalesces the writes of one request at a time. It holds its lock while it reads
// the callers' operations, so a caller that gives up must acquire the lock before it returns.
type writeCoalescer struct {
	sync.Mutex
	builders []commandBuilder
	open     map[space.PartitionID]int // index of each partition's last builder
	keys     []uint64
}

var keySeed = maphash.MakeSeed()

// canCoalesce reports whether all calls are plain writes that can be batched, and returns their
// size in bytes.
func (r *Router) canCoalesce(calls []*Call) (size int, ok bool) {
	state := r.State()
	for _, c := range calls {
		if !c.plain() || !c.memoryOnly(state) || r.session(c.Partition).slow.Load() {
			return 0, false
		}
		size += c.size()
	}
	return size, size <= maxBatchedCallBytes && len(calls) <= rpc.MaxSubmissions
}

// plain reports whether a call consists of a few independent writes that return no entries.
func (c *Call) plain() bool {
	for i := range c.Ops {
		if o := &c.Ops[i]; o.Code != space.OpWrite || o.Flags&space.FlagReturn != 0 || o.Template != nil || o.Predicate != nil {
			return false
		}
	}
	return c.Independent && (c.Isolated || !c.Once) && !c.begun && c.in.IsZero() && len(c.Ops) > 0 && len(c.Ops) < maxCoalescedOps
}

// coalesceLocked combines the writes of a batch, and returns the commands to send.
func (m *writeCoalescer) coalesceLocked(r *Router, batch []*batchWaiter) (commands []*coalescedCommand) {
	for _, x := range batch {
		for _, c := range x.writes {
			x.ranges = append(x.ranges, m.add(c, x.end))
		}
	}
	now := time.Now()
	for i := range m.builders {
		d := &m.builders[i]
		if id, ok := r.session(d.partition).begin(now, budget(d.end.Sub(now))-coalesceDeadlineSlack); ok {
			c := Call{Ops: d.ops, Independent: true, Isolated: d.isolated, id: id}
			c.encode(r.mu.session)
			d.id, d.body, commands = id, c.body, append(commands, d.coalescedCommand)
		}
		clear(d.ops)
		*d = commandBuilder{ops: d.ops[:0], keys: d.keys[:0]}
	}
	m.builders = m.builders[:0]
	clear(m.open)
	return commands
}

// add appends a call to the last builder of its partition, or starts a new builder. Two callers'
// writes of the same key never share a command, because it would collapse them into one change.
func (m *writeCoalescer) add(c *Call, end time.Time) opRange {
	at, fits := m.open[c.Partition]
	m.keys = m.keys[:0]
	for i := range c.Ops {
		key := maphash.Bytes(keySeed, c.Ops[i].Key)
		m.keys, fits = append(m.keys, key), fits && !slices.Contains(m.builders[at].keys, key)
	}
	size := c.size()
	if !fits || !m.builders[at].fits(len(c.Ops), size, end) {
		at = m.begin(c.Partition, end)
	}
	d := &m.builders[at]
	s := opRange{command: d.coalescedCommand, offset: len(d.ops)}
	d.ops, d.keys, d.size = append(d.ops, c.Ops...), append(d.keys, m.keys...), d.size+size
	d.isolated = d.isolated || c.Isolated
	d.refs.Add(1)
	return s
}

func (d *commandBuilder) fits(ops, size int, end time.Time) bool {
	return len(d.ops)+ops <= maxCoalescedOps && d.size+size <= maxCoalescedBytes && end.Sub(d.end).Abs() <= coalesceDeadlineSlack
}

// begin adds an empty builder and returns its index.
func (m *writeCoalescer) begin(p space.PartitionID, end time.Time) int {
	if m.open == nil {
		m.open = map[space.PartitionID]int{}
	}
	at := len(m.builders)
	m.builders = slices.Grow(m.builders, 1)[:at+1]
	m.builders[at].coalescedCommand, m.builders[at].end, m.open[p] = &coalescedCommand{partition: p}, end, at
	return at
}

// releaseCoalesced drops a waiter's references to its coalesced commands. The last reference
// releases the command's identity.
func (r *Router) releaseCoalesced(x *batchWaiter) {
	for _, s := range x.ranges {
		if m := s.command; m.refs.Add(-1) == 0 && m.body != nil {
			r.session(m.partition).release(m.id)
		}
	}
}

// handleCoalesced distributes the outcomes of coalesced commands to the writes of a completed
// waiter. It returns the writes that must be resent in commands of their own, and the reason, if
// the member gave one.
func (r *Router) handleCoalesced(ctx context.Context, g control.GroupID, x *batchWaiter) (again []*Call, reason error) {
	repeats := r.retryIndeterminate(ctx, g, x)
	r.releaseCoalesced(x)
	for i, c := range x.writes {
		s := x.ranges[i]
		reply := &s.command.reply
		switch repeat := repeats[s.command]; {
		case repeat != nil && repeat.Err != nil:
			c.Err = repeat.Err
			continue
		case repeat != nil && repeat.Reply.Code == space.CodeAborted:
			again = append(again, c)
			continue
		case repeat != nil:
			reply = &repeat.Reply
		case s.command.body == nil || s.command.err != nil || reply.Code != space.OK:
			if again = append(again, c); rpc.Repeatable(s.command.err) {
				reason = s.command.err
			}
			continue
		}
		end := min(s.offset+len(c.Ops), len(reply.Results))
		c.Reply = *reply
		c.Reply.Results = reply.Results[min(s.offset, end):end:end]
		if err := r.retryIfLocked(c); err != nil {
			again, reason = append(again, c), cmp.Or(reason, err)
		}
	}
	return again, reason
}

// retryIndeterminate retries those coalesced commands of a waiter whose outcome is unknown.
func (r *Router) retryIndeterminate(ctx context.Context, g control.GroupID, x *batchWaiter) (repeats map[*coalescedCommand]*Call) {
	var calls []*Call
	var reason error
	for _, s := range x.ranges {
		m := s.command
		if m.err == nil || !errors.Is(m.err, rpc.ErrIndeterminate) || repeats[m] != nil {
			continue
		}
		if repeats == nil {
			repeats = map[*coalescedCommand]*Call{}
		}
		repeats[m] = &Call{Partition: m.partition, Once: true, id: m.id, begun: true, borrowed: true, maybeApplied: true, body: m.body}
		calls, reason = append(calls, repeats[m]), m.err
	}
	r.retryAlone(ctx, g, x, calls, reason)
	return repeats
}
