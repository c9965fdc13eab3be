package cluster

import (
	"context"
	"fmt"
	"runtime/debug"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid/replica"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/prefetch"
)

// directTurn is how often a partition is worked on before others have their turn: log
// entries, snapshots, questions to the whole partition. It takes about a millisecond.
const directTurn = 512

// Direct is a way to the partitions themselves, for a caller in the process of a member
// that is the whole grid: there is nobody to agree with, so that an operation needs no identity and no
// other goroutine. In memory it needs no log either: see [Node.Direct]. With a folder the log is written
// afterwards: see [Node.DirectLogged].
//
// It is used by one goroutine, between Node.Direct and Close, and may be used again.
type Direct struct {
	node    *Node
	table   []GroupID
	held    *groupReplica // entered; nil: none
	solo    *directState
	writes  bool          // held was entered for them too, and nothing else is applied meanwhile
	alone   bool          // reads of held need no confirmation; false: not known yet
	since   time.Duration // of the leadership, when held was entered
	left    int           // of directTurn
	touched []space.PartitionID
	ahead   space.Lookahead
	scratch space.Scratch

	// What follows is for DirectLogged.
	ctx      context.Context // nil: the caller does not wait for the log
	first    *space.Op       // of those that the caller has; nil: it only reads
	logs     bool            // held was entered for writes, and has a log for them
	command  []byte
	receipts []*replica.Receipt
	patience *time.Timer
}

// directState is what a leadership has at hand for those who work on its partitions directly.
type directState struct {
	term    uint64
	started time.Time
	of      *map[space.PartitionID]*hostedPartition // what the host carried when it was made
	parts   []directPartition                       // by number
}

// directPartition is a partition as callers beside each other use it: whoever changes it has its
// lock, which shares its cache line with nothing.
type directPartition struct {
	*hostedPartition
	base space.Time
	lock *paddedMutex
}

type paddedMutex struct {
	sync.Mutex
	_ [prefetch.LineBytes - 8]byte
}

// directState returns what Direct needs of a leadership.
func (h *groupReplica) directState(l *leadership) *directState {
	a := &directState{term: l.term, started: l.started, of: l.partitions}
	for id, p := range *a.of {
		for len(a.parts) <= int(id) {
			a.parts = append(a.parts, directPartition{})
		}
		a.parts[id] = directPartition{hostedPartition: p, base: l.at(id, l.started), lock: new(paddedMutex)}
	}
	return a
}

// Direct makes d ready and reports whether this member may be the whole grid. If so, Close
// d after use. Between the two nothing else may be applied here: ask for nothing that waits. With
// a folder d only reads.
func (n *Node) Direct(d *Direct) bool {
	d.node, d.table, d.touched = n, n.control.State().Table, d.touched[:0]
	return len(d.table) > 0 && d.enter(d.table[0])
}

// Close lets others have their turn, and tells those who follow the changes.
func (d *Direct) Close() {
	d.leave()
	d.node, d.table, d.ctx, d.first = nil, nil, nil, nil
}

// enter begins to work on the partitions of a group.
func (d *Direct) enter(g GroupID) bool {
	h := d.node.replicaOf(g)
	if h == nil {
		return false
	}
	l := h.serving()
	if l == nil {
		return false
	}
	// A store on this member follows the log.
	writes := !h.durableLog && h.n.cfg.Store == nil && h.group.Enter()
	if !writes && !h.singleVoter() {
		return false
	}
	d.logs = h.durableLog && d.first != nil && d.node.likelyDirect(d.first) && h.backpressure.Load() == nil && h.group.EnterLogging(d.ctx)
	writes = writes || d.logs
	// A partition that moves needs its commands in the log.
	solo := l.direct.Load()
	moves := solo.of != h.fsm.partitions.Load() || h.fsm.moves.tap.Load() != nil
	if moves || h.serving() != l || writes && (h.backpressure.Load() != nil || h.hotKeys.urgent.Load() > 0) {
		if writes {
			h.group.Leave()
		}
		return false
	}
	d.held, d.solo, d.writes, d.alone, d.since, d.left = h, solo, writes, writes, time.Since(solo.started), directTurn
	return true
}

// singleVoter reports whether the group is meant to have no other replica.
func (h *groupReplica) singleVoter() bool {
	g, ok := h.n.control.State().Group(h.id)
	return ok && len(g.Replicas) == 1
}

// readsAlone reports whether reads need no confirmation. The only voter has all that was answered
// until now, and what it applies later has been agreed on: so what is read from here on was the
// newest at some time since. Raft is asked at the first read, which spares a batch of writes the cost.
func (d *Direct) readsAlone() bool {
	d.alone = d.alone || d.held.group.LeadsAlone(d.solo.term)
	return d.alone
}

func (d *Direct) leave() {
	h := d.held
	if h == nil {
		return
	}
	if d.held = nil; d.writes {
		h.group.Leave()
	}
	if len(d.touched) > 0 {
		h.applied(d.touched)
		d.touched = d.touched[:0]
	}
	if cap(d.command) > maxDirectCommand {
		d.command = nil
	}
}

// part returns a partition, or nil if it cannot be worked on directly.
func (d *Direct) part(p space.PartitionID) *directPartition {
	if int(p) >= len(d.table) {
		return nil
	}
	if g := d.table[p]; d.held == nil || d.held.id != g || d.left == 0 {
		if d.leave(); !d.enter(g) {
			return nil
		}
	}
	d.left--
	if int(p) >= len(d.solo.parts) || d.solo.parts[p].hostedPartition == nil {
		return nil
	}
	return &d.solo.parts[p]
}

// Writes reports whether Do may be of use, and not only Get.
func (d *Direct) Writes() bool { return d.writes }

// Expect says that an entry is about to be read, or written. Fetch brings all such into the
// processor's cache at once, which takes less time than one after the other. key is kept until then.
func (d *Direct) Expect(p space.PartitionID, id space.ID, key []byte, writes bool) {
	if (d.writes || !writes) && int(p) < len(d.solo.parts) && d.solo.parts[p].hostedPartition != nil {
		if writes {
			prefetch.Write(d.solo.parts[p].lock, 1)
		}
		d.ahead.Add(d.solo.parts[p].Partition, id, key, writes)
	}
}

// Fetch ends a series of calls of Expect.
func (d *Direct) Fetch() { d.ahead.Run() }

// Get looks an entry up and reports whether it did. If not, the question has to go through
// the [Router].
func (d *Direct) Get(get *Get, found *Found) bool {
	p := d.part(get.Partition)
	if p == nil || !d.readsAlone() || get.Settled || (!d.writes || d.logs) && p.Archives() { // reads are noted there
		return false
	}
	found.Entry, found.Code = p.Get(get.Space, get.Key)
	if !p.logged(found) {
		if d.ctx == nil {
			return false
		}
		d.expect(d.held.group.Unlogged())
	}
	switch found.Code {
	case space.OK:
		return !past(&found.Entry, p.base.Add(d.since))
	case space.CodeNotFound:
		return space.PartitionOf(get.Key, len(d.table)) == get.Partition
	default:
		return false
	}
}

// Do carries out operations on keys of a partition, and reports whether it did. If not, they
// had no effect and have to go through the [Router]. The results, one for each, are the
// caller's, as those of [space.Partition.Direct].
func (d *Direct) Do(id space.PartitionID, ops []space.Op, results []space.Result) bool {
	p := d.part(id)
	if p == nil || !d.writes {
		return false
	}
	for i := range ops {
		if space.PartitionOf(ops[i].Key, len(d.table)) != id {
			return false // admission decides, and says why
		}
	}
	p.lock.Lock()
	defer func() {
		if broken := recover(); broken != nil {
			endProcess(id, broken)
		}
		d.release(id, p)
	}()
	if d.logs {
		return d.doLogged(p, ops, results)
	}
	return p.DirectWith(&d.scratch, p.base.Add(d.since), ops, results)
}

// endProcess ends the process because a partition is half changed, which must not be seen.
// Whoever serves connections or handlers would go on after a panic of one.
func endProcess(id space.PartitionID, broken any) {
	trace := debug.Stack()
	go func() { panic(fmt.Sprintf("cluster: partition %d: %v\n%s", id, broken, trace)) }()
	select {}
}

// release ends the work on one partition.
func (d *Direct) release(id space.PartitionID, p *directPartition) {
	if d.logs { // others hear of it when the log has it
		p.lock.Unlock()
		return
	}
	if grants := p.Granted(); len(grants) > 0 {
		d.held.fsm.granted(id, grants)
	}
	p.lock.Unlock()
	d.touched = append(d.touched, id)
}
