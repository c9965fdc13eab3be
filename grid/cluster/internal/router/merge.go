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
	// mergeFrom is how many calls a shared request has to have for those of the next ones to be
	// merged. Of fewer, hardly two are for one partition.
	mergeFrom = 32
	// maxMergedOps and maxMergedBytes bound a merged command.
	maxMergedOps   = 64
	maxMergedBytes = 128 << 10
	// mergeSlack is by how much the deadline of a call may differ from that of the first one in
	// its command. The command's own lies as much before that, so it outlasts no caller's.
	mergeSlack = 500 * time.Millisecond
)

// merged is one command that is made of the plain writes of several callers. They share what a
// command costs however few its operations are: identity, admission and kept answer.
//
// Each caller's results are a slice of its reply. If it has had no effect, as when one of its
// writes is not allowed, each goes on with a command of its own. If that is not known, each
// repeats the whole command for as long as it has time.
type merged struct {
	partition space.PartitionID
	id        identity
	body      []byte // nil: it has got no identity, and is not sent
	// seated counts the calls that may yet ask for its answer.
	seated atomic.Int32

	// Who carries it sets these before the others are told.
	reply space.Reply
	err   error
}

// seat is where the operations of a call are in a merged command.
type seat struct {
	in *merged
	at int
}

// draft is a merged command in the making.
type draft struct {
	*merged
	end  time.Time // of its first call
	ops  []space.Op
	keys []uint64 // hashed
	size int
	// isolated says that one of its calls is. A lock then aborts the merged command, and
	// each call goes on with a command of its own.
	isolated bool
}

// merger merges the writes of one request at a time. It is locked while it reads what is the
// callers', so one that leaves has to wait for the lock.
type merger struct {
	sync.Mutex
	drafts []draft
	open   map[space.PartitionID]int // the last draft of each
	keys   []uint64
}

var keySeed = maphash.MakeSeed()

// mayMerge reports whether calls are plain writes that may share a request, and their bytes.
func (r *Router) mayMerge(calls []*Call) (size int, ok bool) {
	state := r.State()
	for _, c := range calls {
		if !c.plain() || !c.prompt(state) || r.session(c.Partition).slow.Load() {
			return 0, false
		}
		size += c.size()
	}
	return size, size <= maxSharedBytes && len(calls) <= rpc.MaxSubmissions
}

// plain reports whether a call is a few writes that depend on no other and return no entry.
func (c *Call) plain() bool {
	for i := range c.Ops {
		if o := &c.Ops[i]; o.Code != space.OpWrite || o.Flags&space.FlagReturn != 0 || o.Template != nil || o.Predicate != nil {
			return false
		}
	}
	return c.Independent && (c.Isolated || !c.Once) && !c.begun && c.in.IsZero() && len(c.Ops) > 0 && len(c.Ops) < maxMergedOps
}

// mergeLocked seats the writes of a lot, and returns the commands that are to be sent for them.
func (m *merger) mergeLocked(r *Router, lot []*rider) (commands []*merged) {
	for _, x := range lot {
		for _, c := range x.writes {
			x.seats = append(x.seats, m.seat(c, x.end))
		}
	}
	now := time.Now()
	for i := range m.drafts {
		d := &m.drafts[i]
		if id, ok := r.session(d.partition).begin(now, budget(d.end.Sub(now))-mergeSlack); ok {
			c := Call{Ops: d.ops, Independent: true, Isolated: d.isolated, id: id}
			c.encode(r.mu.session)
			d.id, d.body, commands = id, c.body, append(commands, d.merged)
		}
		clear(d.ops)
		*d = draft{ops: d.ops[:0], keys: d.keys[:0]}
	}
	m.drafts = m.drafts[:0]
	clear(m.open)
	return commands
}

// seat adds a call to the last draft of its partition, or begins another. Two callers' writes of
// one key are never in one command: it would make one change of them.
func (m *merger) seat(c *Call, end time.Time) seat {
	at, fits := m.open[c.Partition]
	m.keys = m.keys[:0]
	for i := range c.Ops {
		key := maphash.Bytes(keySeed, c.Ops[i].Key)
		m.keys, fits = append(m.keys, key), fits && !slices.Contains(m.drafts[at].keys, key)
	}
	size := c.size()
	if !fits || !m.drafts[at].takes(len(c.Ops), size, end) {
		at = m.begin(c.Partition, end)
	}
	d := &m.drafts[at]
	s := seat{in: d.merged, at: len(d.ops)}
	d.ops, d.keys, d.size = append(d.ops, c.Ops...), append(d.keys, m.keys...), d.size+size
	d.isolated = d.isolated || c.Isolated
	d.seated.Add(1)
	return s
}

func (d *draft) takes(ops, size int, end time.Time) bool {
	return len(d.ops)+ops <= maxMergedOps && d.size+size <= maxMergedBytes && end.Sub(d.end).Abs() <= mergeSlack
}

// begin adds an empty draft and returns its place.
func (m *merger) begin(p space.PartitionID, end time.Time) int {
	if m.open == nil {
		m.open = map[space.PartitionID]int{}
	}
	at := len(m.drafts)
	m.drafts = slices.Grow(m.drafts, 1)[:at+1]
	m.drafts[at].merged, m.drafts[at].end, m.open[p] = &merged{partition: p}, end, at
	return at
}

// unseat says that a rider will not ask for the answers to its merged commands any more.
func (r *Router) unseat(x *rider) {
	for _, s := range x.seats {
		if m := s.in; m.seated.Add(-1) == 0 && m.body != nil {
			r.session(m.partition).release(m.id)
		}
	}
}

// hearMerged gives the writes of a rider that is back their outcomes. It returns those that have
// to be sent in commands of their own, and why, if the member has said so.
func (r *Router) hearMerged(ctx context.Context, g control.GroupID, x *rider) (again []*Call, reason error) {
	repeats := r.findOut(ctx, g, x)
	r.unseat(x)
	for i, c := range x.writes {
		s := x.seats[i]
		reply := &s.in.reply
		switch repeat := repeats[s.in]; {
		case repeat != nil && repeat.Err != nil:
			c.Err = repeat.Err
			continue
		case repeat != nil && repeat.Reply.Code == space.CodeAborted:
			again = append(again, c)
			continue
		case repeat != nil:
			reply = &repeat.Reply
		case s.in.body == nil || s.in.err != nil || reply.Code != space.OK:
			if again = append(again, c); rpc.Repeatable(s.in.err) {
				reason = s.in.err
			}
			continue
		}
		end := min(s.at+len(c.Ops), len(reply.Results))
		c.Reply = *reply
		c.Reply.Results = reply.Results[min(s.at, end):end:end]
		if err := r.locked(c); err != nil {
			again, reason = append(again, c), cmp.Or(reason, err)
		}
	}
	return again, reason
}

// findOut repeats the merged commands of a rider whose outcome is unknown.
func (r *Router) findOut(ctx context.Context, g control.GroupID, x *rider) (repeats map[*merged]*Call) {
	var calls []*Call
	var reason error
	for _, s := range x.seats {
		m := s.in
		if m.err == nil || !errors.Is(m.err, rpc.ErrIndeterminate) || repeats[m] != nil {
			continue
		}
		if repeats == nil {
			repeats = map[*merged]*Call{}
		}
		repeats[m] = &Call{Partition: m.partition, Once: true, id: m.id, begun: true, borrowed: true, maybe: true, body: m.body}
		calls, reason = append(calls, repeats[m]), m.err
	}
	r.goOn(ctx, g, x, calls, reason)
	return repeats
}
