package cluster

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/capacity"
	"github.com/spacegrid/spacegrid/grid/cluster/internal/follow"
	"github.com/spacegrid/spacegrid/grid/cluster/internal/group"
	"github.com/spacegrid/spacegrid/grid/cluster/internal/hotkey"
	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/replica"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/sys/admission"
	"github.com/spacegrid/spacegrid/internal/sys/wake"
)

// groupReplica is this member's replica of one group of partitions. It ties together the raft group
// and the parts that work on it: the hot-key scheduler, the mover, the archiver, the verifier and,
// while the replica leads, a leaderLoop. Its leader goroutine is in leader.go.
type groupReplica struct {
	group.Group
	n        *localNode
	lead     atomic.Pointer[leadership] // set while this replica serves as leader
	life     uint64                     // of the replica; see control.ReplicaLife
	hub      *follow.Hub
	callers  waiterRegistry
	deferred deferredGrants
	hotKeys  *hotkey.Scheduler
	locks    keyLocks
	pins     structurePins
	mover    partitionMover
	archiver *capacity.Archiver
	verifier replicaVerifier
	// largeRequests limits the large requests that wait for the log.
	largeRequests *admission.LongWork
	// suspectStores are the partitions whose copy in this member's store must be replaced completely,
	// because it could not be read or was fed by a diverged replica.
	suspectStores sync.Map  // keyed by space.PartitionID
	founded       time.Time // when this replica bootstrapped the group; owned by the goroutine that opens replicas

	epochStart atomic.Pointer[epochStart] // nil: takeOver raises the epochs
	wake       chan struct{}              // wakes the leader goroutine; capacity 1

	fromStore chan struct{} // the group may have been loaded from the store; capacity 1

	backpressure atomic.Pointer[backpressureState] // nil: no backpressure
	feeding      struct {                          // what feeds the external sinks; see feedSinks
		sync.Mutex
		term uint64 // the term that feeds them; 0 if none does
		of   *map[space.PartitionID]*group.Hosted
	}

	cancel context.CancelFunc
	wg     sync.WaitGroup
}

// openReplica opens the replica on its storage, which may be empty, and starts its goroutines.
func (n *localNode) openReplica(g *Group) (*groupReplica, error) {
	id := g.ID
	h := &groupReplica{
		Group: group.Group{
			ID: id, Self: serverID(g, Replica{Member: n.ID, Incarnation: n.Incarnation}), Attempt: g.Bootstrap.Attempt, DurableLog: n.hasDurableLog(id),
			Log: n.Log.With("group", uint32(id)), Control: n.Cluster, Staying: n.Staying, Deploying: n.SeemsDeploying, Order: &n.order,
		},
		n: n, life: control.ReplicaLife(g, n.ID), wake: make(chan struct{}, 1),
		fromStore:     make(chan struct{}, 1),
		largeRequests: admission.NewLongWork(maxLargeRequests, largeRequestLease),
	}
	h.Leadership = h.servingGroup
	h.Ctx, h.cancel = context.WithCancel(n.Ctx)
	h.hotKeys = newHotKeyScheduler(h)
	h.archiver = n.capacity.NewArchiver(&h.Group)
	h.hub = follow.NewHub(&h.Group, h.archiver)
	h.verifier = replicaVerifier{Group: &h.Group, member: n, every: n.cfg.VerifyEvery, singleVoter: h.singleVoter, quarantine: h.quarantine}
	h.verifier.init()
	h.mover.h, h.mover.wake = h, make(chan struct{}, 1)
	n.copyThrottle.snapshots[id].begin(0)
	n.copyThrottle.begun[id].Store(false)
	hooks := group.Hooks{
		Applied: h.applied, Granted: h.callers.granted, Restored: h.restored, Marked: h.verifier.marked, Settled: h.attach,
		Spill: n.spillRestored, LacksMemoryFor: n.capacity.LacksMemoryFor, Moved: h.regrouped, Ordered: n.order.Spaces, Stop: n.FailStop,
	}
	if n.cfg.Store != nil {
		hooks.Store = ownStore{h}
	}
	h.FSM = group.NewFSM(id, hooks)
	storage, err := n.GroupStorage(id, n.hasDurableLog(id))
	if err != nil {
		h.cancel()
		return nil, err
	}
	between, trailing := n.logSizes(h.DurableLog)
	h.Raft, err = replica.OpenGroup(replica.GroupConfig{
		ID: uint32(id), Self: h.Self, Storage: storage, Transport: n.Transport,
		StateMachine: h.FSM, Timing: n.cfg.Timing, Observer: h, Opening: h.opening, Logger: h.Log,
		Packs:            func() bool { return n.Cluster.State().Level >= space.LevelPacked },
		ReadIndexNote:    h.appendClocks,
		OnRolledBack:     func() { wake.Signal(h.wake) },
		OnStateLost:      h.quarantine,
		OnCommit:         n.monitor.Commits.Observe,
		OnBacklog:        n.monitor.Admission.ReportLogDelay,
		OnUnread:         h.FSM.Halt,
		OnTail:           h.tail,
		OnTailLost:       n.FailStop,
		SnapshotLogBytes: between,
		TrailingBytes:    trailing,
	})
	if err != nil {
		h.cancel()
		return nil, fmt.Errorf("cluster: open group %d: %w", id, err)
	}
	if err := h.markStoresSuspect(g); err != nil {
		h.cancel()
		return nil, errors.Join(err, h.Raft.Close())
	}
	h.Opened.Store(true)
	h.attach()
	h.wg.Go(h.run)
	h.wg.Go(h.mover.run)
	h.wg.Go(func() { h.verifier.digests.Run(h.Ctx, &n.hashing) })
	h.wg.Go(h.verifier.verifyAll)
	h.wg.Go(h.snapshotAfterColdStart)
	return h, nil
}

// close stops the replica and detaches it from the store. Requests in flight end with an unknown
// outcome.
func (h *groupReplica) close() error {
	err := h.end()
	h.detach()
	return err
}

// end stops the goroutines and the raft group. Afterwards nothing is applied or answered, but the
// replica may still feed the store.
func (h *groupReplica) end() error {
	h.cancel()
	h.lead.Store(nil)
	h.hotKeys.Release(&NotLeaderError{Group: h.ID})
	h.wg.Wait()
	h.archiver.Close()
	h.stopFeedingSinks()
	err := h.Raft.Close()
	h.FSM.Close()
	h.hub.Close()
	return err
}

// detach stops feeding the store.
func (h *groupReplica) detach() { h.n.feeds.store.offer(h, false, nil) }

// Leading implements replica.Observer.
func (h *groupReplica) Leading(term uint64) {
	h.Term.Store(term)
	wake.Signal(h.wake)
	h.n.Roles.Notify()
}

// Following implements replica.Observer.
func (h *groupReplica) Following(replica.ServerID, uint64) {
	h.Term.Store(0)
	h.lead.Store(nil)
	h.stopFeedingSinks()
	h.callers.release()
	h.hotKeys.Release(&NotLeaderError{Group: h.ID})
	wake.Signal(h.wake)
	h.n.Roles.Notify()
}

// applied runs on the apply goroutine after every log entry. It notifies the store, the sinks and the
// subscribers.
func (h *groupReplica) applied(touched []space.PartitionID) {
	if st := h.n.cfg.Store; st != nil {
		for _, p := range touched {
			st.Notify(p)
		}
	}
	if sinks := h.n.cfg.Sinks; sinks != nil && h.lead.Load() != nil {
		for _, p := range touched {
			sinks.Notify(p)
		}
	}
	h.hub.Changed(touched)
}

// restored runs on the apply goroutine after a snapshot has replaced the partitions.
func (h *groupReplica) restored() {
	if !h.Opened.Load() {
		return // openReplica attaches
	}
	h.attach()
	h.hub.Replaced()
}

// attach starts feeding the store from the current partitions, except those whose log continues from
// the store's content.
func (h *groupReplica) attach() {
	wake.Signal(h.fromStore)
	h.offerToStore(true)
}

func (h *groupReplica) offerToStore(anew bool) {
	if h.n.cfg.Store != nil {
		h.n.feeds.store.offer(h, anew, h.storable)
	}
}

// storable returns the partitions that this replica may feed to the store.
func (h *groupReplica) storable() map[space.PartitionID]*group.Hosted {
	s, all := h.n.Cluster.State(), map[space.PartitionID]*group.Hosted{}
	mv, moving := control.ScaleOf(s).MoveOf(h.ID)
	for p, c := range h.FSM.WithFrozen() {
		if c.StoreBacked.Load() && h.DurableLog {
			continue
		}
		// Replaying the log brings back partitions that moved away long ago.
		if !control.ScaleOf(s).HasMoved(p) || s.Table[p] == h.ID || moving && mv.Partition == p {
			all[p] = c
		}
	}
	return all
}

// leadership is one term in which this replica serves as leader, with the state that the parts of the replica keep for it.
type leadership struct {
	*group.Leadership
	direct    atomic.Pointer[directState] // for callers in this process
	loadMeter loadMeter
	hotKeys   hotKeyLeader
	flushed   atomic.Uint64 // the sum of the partitions' seqs at the last flush: see view_member.go
	// definedStale says that a request may have applied a definition after the leaderLoop had applied a newer one.
	definedStale atomic.Bool
	// configured is the latest configuration that the leaderLoop has applied to all partitions, or nil.
	configured atomic.Pointer[appliedConfig]

	// The remaining fields belong to the leader's goroutine.
	loop       *leaderLoop
	partitions *map[space.PartitionID]*group.Hosted // as regroup last saw them
	expected   *map[space.PartitionID]*group.Hosted // the partitions whose waiters parkAbsent has seen
	defined    uint64                               // the version of the control state that feedSinks last passed on
}

// serving returns the leadership under which this replica may serve, or nil.
func (h *groupReplica) serving() *leadership { return h.lead.Load() }

func (h *groupReplica) servingGroup() *group.Leadership {
	if l := h.serving(); l != nil {
		return l.Leadership
	}
	return nil
}

// storeSource is the StoreSource of one partition. It looks the partition up on every call, so it
// stays valid when a snapshot is restored.
type storeSource struct {
	h        *groupReplica
	id       space.PartitionID
	external bool // it feeds a sink other than this member's store
}

var _ StoreSource = (*storeSource)(nil)

// Describe implements StoreSource.
func (s *storeSource) Describe() StoreDescription {
	p := s.h.FSM.PartitionOrFrozen(s.id)
	if p == nil {
		return StoreDescription{}
	}
	f := p.EpochInfo()
	log := p.Changelog()
	return StoreDescription{
		History: p.History(), Origin: f.Origin, Epoch: f.Epoch, Last: p.LastLogged(),
		Kept: log.Len(), ChangeBytes: uint64(log.Bytes()) / max(1, log.Len()),
	}
}

// Read implements StoreSource. If this member's store is suspect, Read returns space.ErrTrimmed to
// it, which forces a full copy.
func (s *storeSource) Read(dst []space.Change, after space.Seq, maxBytes int) ([]space.Change, error) {
	if _, doubted := s.h.suspectStores.Load(s.id); doubted && !s.external {
		return dst, space.ErrTrimmed
	}
	p := s.h.FSM.PartitionOrFrozen(s.id)
	if p == nil {
		return dst, space.ErrAhead
	}
	return p.ReadLogged(dst, after, maxBytes)
}

// TimeOf returns the time of day at which a change was made, or zero if that is not known.
func (s *storeSource) TimeOf(c *space.Change) (at time.Time) {
	if p := s.h.FSM.PartitionOrFrozen(s.id); p != nil {
		if zero := p.EpochInfo().ZeroAt(c.Seq); zero != 0 {
			at = time.Unix(0, zero+int64(c.At))
		}
	}
	return at
}

// Cut implements StoreSource.
func (s *storeSource) Cut(ctx context.Context) (img *space.Image, clock space.Time, err error) {
	err = s.h.Cut(ctx, func() {
		if p := s.h.FSM.PartitionOrFrozen(s.id); p != nil {
			img, clock = p.Image(), p.Clock()
		}
	})
	if err == nil && img == nil {
		err = &NotLeaderError{Group: s.h.ID}
	}
	if err == nil && !s.external {
		s.h.suspectStores.Delete(s.id)
	}
	return img, clock, err
}

// logSizes returns the bytes of log that a group applies between snapshots, and that it keeps after one.
func (n *localNode) logSizes(durable bool) (between, trailing int64) {
	between, trailing = n.sizes.MemoryLog, n.sizes.MemoryLog
	if durable {
		between, trailing = n.sizes.DiskLog, n.sizes.DiskTrailing
	}
	if n.cfg.SnapshotLogBytes != 0 {
		between = n.cfg.SnapshotLogBytes
	}
	return between, trailing
}

// Stored implements StoreSource. It skips this member's store if that is the destination or is suspect.
func (s *storeSource) Stored(ctx context.Context, at space.Seq, fn func(space.ID, *space.Entry) error) error {
	useOwn := func() bool {
		_, doubted := s.h.suspectStores.Load(s.id)
		return s.external && !doubted
	}
	return s.h.archiver.ReadStored(ctx, s.id, at, useOwn, fn)
}
