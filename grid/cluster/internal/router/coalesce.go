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

	"github.com/spacegrid/spacegrid/grid/cluster/internal/control"
	"github.com/spacegrid/spacegrid/grid/cluster/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
)

const (
	// minCallsToCoalesce is how many calls a shared request has to have for those of the next ones to be
	// merged. Of fewer, hardly two are for one partition.
	minCallsToCoalesce = 32
	// maxCoalescedOps and maxCoalescedBytes bound a merged command.
	maxCoalescedOps   = 64
	maxCoalescedBytes = 128 << 10
	// coalesceDeadlineSlack is by how much the deadline of a call may differ from that of the first one in
	// its command. The command's own lies as much before that, so it outlasts no caller's.
	coalesceDeadlineSlack = 500 * time.Millisecond
)

// coalescedCommand is one command that is made of the plain writes of several callers. They share what a
// command costs however few its operations are: identity, admission and kept answer.
//
// Each caller's results are a slice of its reply. If it has had no effect, as when one of its
// writes is not allowed, each goes on with a command of its own. If that is not known, each
// repeats the whole command for as long as it has time.
type coalescedCommand struct {
	partition space.PartitionID
	id        commandIdentity
	body      []byte // nil: it has got no identity, and is not sent
	// refs counts the calls that may yet ask for its answer.
	refs atomic.Int32

	// Who carries it sets these before the others are told.
	reply space.Reply
	err   error
}

// opRange is where the operations of a call are in a merged command.
type opRange struct {
	command *coalescedCommand
	offset  int
}

// commandBuilder is a merged command in the making.
type commandBuilder struct {
	*coalescedCommand
	end  time.Time // of its first call
	ops  []space.Op
	keys []uint64 // hashed
	size int
	// isolated says that one of its calls is. A lock then aborts the merged command, and
	// each call goes on with a command of its own.
	isolated bool
}

// writeCoalescer merges the writes of one request at a time. It is locked while it reads what is the
// callers', so one that leaves has to wait for the lock.
type writeCoalescer struct {
	sync.Mutex
	builders []commandBuilder
	open     map[space.PartitionID]int // the last draft of each
	keys     []uint64
}

var keySeed = maphash.MakeSeed()

// canCoalesce reports whether calls are plain writes that may share a request, and their bytes.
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

// plain reports whether a call is a few writes that depend on no other and return no entry.
func (c *Call) plain() bool {
	for i := range c.Ops {
		if o := &c.Ops[i]; o.Code != space.OpWrite || o.Flags&space.FlagReturn != 0 || o.Template != nil || o.Predicate != nil {
			return false
		}
	}
	return c.Independent && (c.Isolated || !c.Once) && !c.begun && c.in.IsZero() && len(c.Ops) > 0 && len(c.Ops) < maxCoalescedOps
}

// coalesceLocked seats the writes of a lot, and returns the commands that are to be sent for them.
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

// add adds a call to the last draft of its partition, or begins another. Two callers' writes of
// one key are never in one command: it would make one change of them.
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

// begin adds an empty draft and returns its place.
func (m *writeCoalescer) begin(p space.PartitionID, end time.Time) int {
	if m.open == nil {
		m.open = map[space.PartitionID]int{}
	}
	at := len(m.builders)
	m.builders = slices.Grow(m.builders, 1)[:at+1]
	m.builders[at].coalescedCommand, m.builders[at].end, m.open[p] = &coalescedCommand{partition: p}, end, at
	return at
}

// releaseCoalesced says that a rider will not ask for the answers to its merged commands any more.
func (r *Router) releaseCoalesced(x *batchWaiter) {
	for _, s := range x.ranges {
		if m := s.command; m.refs.Add(-1) == 0 && m.body != nil {
			r.session(m.partition).release(m.id)
		}
	}
}

// handleCoalesced gives the writes of a rider that is back their outcomes. It returns those that have
// to be sent in commands of their own, and why, if the member has said so.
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

// retryIndeterminate repeats the merged commands of a rider whose outcome is unknown.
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
