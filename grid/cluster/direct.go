package cluster

import (
	"context"
	"fmt"
	"runtime/debug"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/group"
	"github.com/spacegrid/spacegrid/grid/internal/replica"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/sys/prefetch"
)

// directTurn is the number of partition accesses after which a Direct yields the group to log
// entries, snapshots and whole-partition queries. That many take about a millisecond.
const directTurn = 512

// directAccess is the state behind a [Direct], where its exported methods are documented.
type directAccess struct {
	node    *localNode
	table   []GroupID
	held    *groupReplica // the entered group, or nil
	solo    *directState
	lead    *leadership   // of held
	writes  bool          // held was entered for writing, so the log is not being applied
	alone   bool          // reads of held need no quorum check; false if not known yet
	since   time.Duration // age of the leadership when held was entered
	left    int           // accesses left of directTurn
	touched []space.PartitionID
	ahead   space.Lookahead
	scratch space.Scratch

	// The remaining fields are for DirectLogged.
	ctx      context.Context // nil if the caller does not wait for the log
	first    *space.Op       // the caller's first operation; nil if it only reads
	logs     bool            // held was entered for writing, and the writes must be logged
	command  []byte
	receipts []*replica.Receipt
	patience *time.Timer
}

// directState is the data that a leadership precomputes for the fast path.
type directState struct {
	term    uint64
	started time.Time
	of      *map[space.PartitionID]*group.Hosted // the state machine's partitions when this was built
	parts   []directPartition                    // indexed by partition
}

// directPartition is a partition shared by concurrent fast-path callers. Writers hold lock, which
// is padded to a cache line to avoid false sharing.
type directPartition struct {
	*group.Hosted
	base space.Time
	lock *paddedMutex
}

type paddedMutex struct {
	sync.Mutex
	_ [prefetch.LineBytes - 8]byte
}

// directState returns what Direct needs of a leadership.
func (h *groupReplica) directState(l *leadership) *directState {
	a := &directState{term: l.Term, started: l.Started, of: l.partitions}
	for id, p := range *a.of {
		for len(a.parts) <= int(id) {
			a.parts = append(a.parts, directPartition{})
		}
		a.parts[id] = directPartition{Hosted: p, base: l.At(id, l.Started), lock: new(paddedMutex)}
	}
	return a
}

func (n *localNode) Direct(d *directAccess) bool {
	d.node, d.table, d.touched = n, n.Cluster.State().Table, d.touched[:0]
	return len(d.table) > 0 && d.enter(d.table[0])
}

func (d *directAccess) Close() {
	d.leave()
	d.node, d.table, d.ctx, d.first = nil, nil, nil, nil
}

// enter acquires a group for direct access, and reports whether that is possible.
func (d *directAccess) enter(g GroupID) bool {
	h := d.node.replicaOf(g)
	if h == nil {
		return false
	}
	l := h.serving()
	if l == nil {
		return false
	}
	// A store on this member is fed from the log.
	writes := !h.DurableLog && h.n.cfg.Store == nil && h.Raft.Enter()
	if !writes && !h.singleVoter() {
		return false
	}
	d.logs = h.DurableLog && d.first != nil && d.node.likelyDirect(d.first) && !h.restrictsWrites() && h.Raft.EnterLogging(d.ctx)
	writes = writes || d.logs
	// The commands of a moving partition must go through the log.
	solo := l.direct.Load()
	moves := solo.of != h.FSM.PartitionSet() || h.FSM.Tapped()
	if moves || h.serving() != l || !h.n.allowsDirect() || writes && (h.restrictsWrites() || h.hotKeys.Urgent()) {
		if writes {
			h.Raft.Leave()
		}
		return false
	}
	d.held, d.solo, d.lead, d.writes, d.alone, d.since, d.left = h, solo, l, writes, writes, time.Since(solo.started), directTurn
	return true
}

// restrictsWrites reports whether writes must pass the gates of write.go, because one may hold them back or refuse them.
func (h *groupReplica) restrictsWrites() bool {
	return h.backpressure.Load() != nil || h.n.capacity.Short() || h.n.tableRefusals() != nil
}

// singleVoter reports whether the control state gives the group exactly one replica.
func (h *groupReplica) singleVoter() bool {
	g, ok := h.n.Cluster.State().Group(h.ID)
	return ok && len(g.Replicas) == 1
}

// readsAlone reports whether reads can skip the quorum check. The only voter has every write
// acknowledged so far, and whatever it applies later is committed. So any value read from here on
// was current at some point since. Raft is consulted on the first read only, which saves the cost
// for a batch of writes.
func (d *directAccess) readsAlone() bool {
	d.alone = d.alone || d.held.Raft.LeadsAlone(d.solo.term)
	return d.alone
}

func (d *directAccess) leave() {
	h := d.held
	if h == nil {
		return
	}
	if d.held = nil; d.writes {
		h.Raft.Leave()
	}
	if len(d.touched) > 0 {
		h.applied(d.touched)
		d.touched = d.touched[:0]
	}
	if cap(d.command) > maxDirectCommand {
		d.command = nil
	}
}

// part returns a partition, or nil if the fast path is not available for it.
func (d *directAccess) part(p space.PartitionID) *directPartition {
	if int(p) >= len(d.table) {
		return nil
	}
	if g := d.table[p]; d.held == nil || d.held.ID != g || d.left == 0 {
		if d.leave(); !d.enter(g) {
			return nil
		}
	}
	d.left--
	if int(p) >= len(d.solo.parts) || d.solo.parts[p].Hosted == nil {
		return nil
	}
	return &d.solo.parts[p]
}

func (d *directAccess) Writes() bool { return d.writes }

func (d *directAccess) Expect(p space.PartitionID, id space.ID, key []byte, writes bool) {
	if (d.writes || !writes) && int(p) < len(d.solo.parts) && d.solo.parts[p].Hosted != nil {
		if writes {
			prefetch.Write(d.solo.parts[p].lock, 1)
		}
		d.ahead.Add(d.solo.parts[p].Partition, id, key, writes)
	}
}

func (d *directAccess) Fetch() { d.ahead.Run() }

func (d *directAccess) Get(get *Get, found *Found) bool {
	p := d.part(get.Partition)
	if p == nil || !d.readsAlone() || get.Settled || (!d.writes || d.logs) && p.Archives() { // the regular path tracks accesses for eviction
		return false
	}
	if p.MayBePrepared(get.Key) && !get.Observe {
		return false
	}
	d.node.monitor.Usage.Read(get.Space, get.Key)
	if get.Observe {
		before := p.Observe(get.Key)
		found.Entry, found.Code = p.Get(get.Space, get.Key)
		completeObservation(p.Hosted, before, get, found, d.solo.started.Add(d.since))
	} else {
		found.Entry, found.Code = p.Get(get.Space, get.Key)
	}
	if get.Query != nil && !answerAtOnce(p.Hosted, get, found) {
		return false
	}
	if !p.Logged(found) {
		if d.ctx == nil {
			return false
		}
		d.expect(d.held.Raft.Unlogged())
	}
	switch found.Code {
	case space.OK:
		d.node.capacity.Evictor.NoteRead(d.held.ID, get, found)
		return !past(&found.Entry, p.base.Add(d.since))
	case space.CodeNotFound:
		return belongs(d.node.Cluster.State(), p.Hosted, get)
	default:
		return false
	}
}

func (d *directAccess) Do(id space.PartitionID, ops []space.Op, results []space.Result) bool {
	p := d.part(id)
	if p == nil || !d.writes {
		return false
	}
	state, ordered := d.node.Cluster.State(), d.node.order.Spaces()
	for i := range ops {
		if ordered.Has(ops[i].Space) {
			return false // only the regular path gives it a commit stamp
		}
		if ops[i].Kind == space.KindFields && d.lead.lacksAlteration(state, p.Hosted, ops[i].Space) {
			return false // the regular path waits for it
		}
		if state.PartitionOf(ops[i].Space, ops[i].Key) != id {
			return false // the regular path's admission check decides, and reports why
		}
	}
	if p.ExpiresOrdered(ordered, p.base.Add(d.since)) {
		return false // that removal needs a commit stamp
	}
	if d.held.locks.blockedOp(space.TxnID{}, ops, false) >= 0 {
		return false // the regular path waits for the lock
	}
	if len(d.node.capacity.Evictor.Crowded(ops)) > 0 {
		return false // the regular path waits for the eviction
	}
	d.node.monitor.Usage.Ops(ops, false)
	d.node.capacity.Evictor.NoteOps(d.held.ID, ops)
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

// endProcess crashes the process after a panic has left a partition half modified, a state that
// must never be visible. It panics on a new goroutine, because the code that serves connections and
// handlers would recover and continue.
func endProcess(id space.PartitionID, broken any) {
	trace := debug.Stack()
	go func() { panic(fmt.Sprintf("cluster: partition %d: %v\n%s", id, broken, trace)) }()
	select {}
}

// release unlocks a partition after Do.
func (d *directAccess) release(id space.PartitionID, p *directPartition) {
	if d.logs { // notifications wait until the change is in the log
		p.lock.Unlock()
		return
	}
	if grants := p.Granted(); len(grants) > 0 {
		d.held.FSM.Granted(id, grants)
	}
	p.lock.Unlock()
	d.touched = append(d.touched, id)
}
