package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/capacity"
	"github.com/spacegrid/spacegrid/grid/cluster/internal/cuts"
	"github.com/spacegrid/spacegrid/grid/cluster/internal/group"
	"github.com/spacegrid/spacegrid/grid/cluster/internal/membership"
	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/router"
	"github.com/spacegrid/spacegrid/grid/internal/view"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/service/pubsub"
	"github.com/spacegrid/spacegrid/internal/status/overview"
	"github.com/spacegrid/spacegrid/internal/sys/budget"
	"github.com/spacegrid/spacegrid/internal/sys/pace"
	"github.com/spacegrid/spacegrid/internal/sys/stack"
)

// Invoker runs the handlers of the processing units that this process hosts.
type Invoker interface {
	// Invoke runs one call as a transaction over v and returns its operations: checks on what it
	// read, its writes and its response. It must have no other side effects, because it may be run
	// again. An error rejects the call. The checks on the reads that led to the error must be
	// returned with it.
	Invoke(ctx context.Context, call *Invocation, v View) ([]space.Op, error)
}

// View is a handler's read-only view of a partition on its leader.
type View interface {
	Partitions() int
	// Definition returns the definition of the named space, or nil if there is none.
	Definition(name string) *space.Definition
	// Get returns an entry. An entry whose lease has expired is reported as not found.
	Get(id space.ID, key []byte) (space.Entry, space.Code)
}

// localNode is the state behind a [Node], where its exported methods are documented.
//
// Its background goroutines form or join a cluster, open and close replicas to match the placement
// table, and sweep the store. While the member leads the control group, they also reconcile the
// cluster's membership and groups. Each replica has further goroutines of its own.
type localNode struct {
	*membership.Member
	changeBacklog

	cfg   NodeConfig // with its defaults
	ext   extensions
	sizes budget.Sizes

	router   *Router
	views    *view.Set
	cuts     *cuts.Server
	dispatch memberDispatch
	bus      *pubsub.Bus
	// handlers runs the handlers of calls. Close does not wait for them, since one may hang.
	handlers stack.Pool

	security memberSecurity
	clocks   partitionClocks
	tables   disconnectedTables

	feeds        memberFeeds
	order        commitOrder
	copyThrottle copyThrottle
	dismissal    removalHandler
	connectors   connectorPlane
	front        router.Forwarder // the entry point for callers

	groups [control.GroupLimit + 1]atomic.Pointer[groupReplica]
	// holding is a one-slot semaphore, held while replicas are opened and closed. That can be slow,
	// and a simulation's clock advances while a goroutine waits on a channel, but not on a mutex.
	holding chan struct{}
	hashing sync.Mutex // limits the member to computing one digest at a time, across all groups

	monitor  *overview.Monitor
	capacity *capacity.Manager
	// storedAtStart caches the description of the store for the reads during a cold start.
	storedAtStart atomic.Pointer[StoredGrid]

	opened  atomic.Bool // set once ControlRaft and router exist
	cancel  context.CancelFunc
	wg      sync.WaitGroup
	closing chan struct{} // one-slot semaphore held during Close; a channel for the same reason as holding
	closed  sync.Once
	failed  error // the result of Close
}

func openNode(ctx context.Context, cfg NodeConfig) (*localNode, error) {
	n := newNode(cfg)
	if err := n.open(ctx); err != nil {
		return nil, errors.Join(err, n.Close())
	}
	return n, nil
}

// newNode connects the parts of a Node. It opens nothing.
func newNode(cfg NodeConfig) *localNode {
	n := &localNode{cfg: cfg, ext: extensionsOf(&cfg), holding: make(chan struct{}, 1), closing: make(chan struct{}, 1)}
	n.sizes = n.cfg.fillDefaults()
	ctx, cancel := context.WithCancel(context.Background())
	n.Member, n.cancel = membership.New(ctx, n.memberConfig()), cancel
	n.changeBacklog = changeBacklog{
		member: n.Member, cfg: &n.cfg, state: n.Cluster.State, listLogs: n.changelogs, listBacklogs: n.sinkBacklogs,
		spillDue: make(chan struct{}, 1), memoryLevel: func() budget.Level { return n.monitor.Limits.Read().Memory },
		measureDisk: func() (budget.Disk, bool) { return n.capacity.MeasureDisk() },
	}
	n.security = memberSecurity{member: n.Member, cfg: &n.cfg, users: userRegistry{
		member: n.Member, replicaOf: n.replicaOf, decide: n.decideUnlessSealed, syncGate: func() { n.security.gate.Sync() },
	}}
	context.AfterFunc(ctx, n.handlers.Close)
	n.feeds.init(cfg.Store, cfg.Sinks)
	n.order.init(n)
	n.copyThrottle.n, n.dismissal.n, n.dismissal.why = n, n, make(chan error, 1)
	pace.Hurry(n.copyThrottle.urgent)
	n.monitor = newMonitor(n)
	if cfg.MaxMemory > 0 {
		n.monitor.Limits.Scripts = budget.NewPool(n.sizes.Scripts)
	}
	n.capacity = capacity.NewManager(n.Member, nodeOfMember{n}, &n.wg, n.capacityConfig())
	return n
}

// open starts all parts, beginning with storage. Close releases whatever it started, even if it
// failed partway.
func (n *localNode) open(ctx context.Context) error {
	if n.cfg.Durability == Disk && n.cfg.Dir == "" {
		return errors.New("cluster: durability disk needs a data directory (set Dir, or choose memory)")
	}
	n.clocks.slot = make(chan struct{}, 1)
	connect := func() error { return n.Connect(ctx, n.security.securePort) }
	for _, step := range []func() error{n.OpenStorage, n.openSpill, connect, n.openRaft} {
		if err := ctx.Err(); err != nil {
			return err
		}
		if err := step(); err != nil {
			return err
		}
	}
	n.router = NewRouter(RouterConfig{Topology: n.Topology(), Self: n.ID, Local: &n.front, Peek: n.peek, Dial: n.DialMember})
	router.ReadFromReplicas(n.router, n.readReplicas)
	router.SpeculateOnReplicas(n.router, n.readSpeculative, commitNotices{n})
	router.MeasureLocally(n.router, n.lengthOf)
	n.front = router.Forwarder{Service: n, Router: n.router, HasCopy: n.hasCopy}
	n.views = newMemberViews(n)
	n.cuts = cuts.NewServer(n.Ctx, n.ID, nodeOfMember{n}, snapshotCluster(n.router, n))
	n.dispatch.open(n)
	n.bus = newMemberBus(n)
	if err := n.security.openGuard(n.router, &n.wg); err != nil {
		return err
	}
	n.loadZeros()
	n.observeSite()
	n.connectors.start(n)
	n.capacity.Start()
	n.serve()
	n.Run(&n.wg)
	n.wg.Go((&replicaReconciler{n: n}).run)
	n.wg.Go(func() { runMembershipController(n) })
	n.wg.Go((&storeSweeper{n: n}).run)
	n.wg.Go(func() { _ = n.AwaitRefresh(n.Ctx) }) // for the status; it fails only when the member closes
	n.wg.Go(n.views.Run)
	n.wg.Go(n.resolve)
	n.wg.Go(n.watchClocks)
	n.wg.Go(n.watchSeal)
	if n.ext.deploying() {
		n.wg.Go(n.announceDeployed)
	}
	if n.spill != nil {
		n.wg.Go(n.spillLogs)
	}
	return nil
}

func (n *localNode) Name() MemberID { return n.ID }

func (n *localNode) Addr() string {
	if n.cfg.Listen == "" {
		return ""
	}
	return n.Advertised
}

func (n *localNode) Router() *Router { return n.router }

func (n *localNode) Ready(ctx context.Context) error {
	if err := n.router.Ready(ctx); err != nil {
		return err
	}
	for _, g := range n.Cluster.State().Groups {
		for slices.Contains(n.Cluster.State().Table, g.ID) {
			_, err := router.Ask(ctx, n.router, g.ID, Linearizable, func(ctx context.Context, s Service) ([]Greeting, error) { return s.Hello(ctx, g.ID) })
			if err == nil {
				break
			}
			if ctx.Err() != nil {
				return fmt.Errorf("cluster: group %d does not serve yet: %w", g.ID, err)
			}
		}
	}
	// A member that was away must catch up on the control state to know the current spaces.
	if err := n.AwaitRefresh(ctx); err != nil {
		return fmt.Errorf("cluster: this member does not know what the cluster has decided meanwhile: %w", err)
	}
	return nil
}

// replicaOf returns this member's replica of a group, or nil if it has none or it is quarantined.
func (n *localNode) replicaOf(g GroupID) *groupReplica {
	if int64(g) >= int64(len(n.groups)) {
		return nil
	}
	if h := n.groups[g].Load(); h != nil && !h.Quarantined.Load() {
		return h
	}
	return nil
}

// replicas yields this member's replicas of the groups that hold partitions, also those that are quarantined.
func (n *localNode) replicas(yield func(*group.Group) bool) {
	for i := range n.groups {
		if h := n.groups[i].Load(); h != nil && !yield(&h.Group) {
			return
		}
	}
}

const (
	// Timeouts of a graceful shutdown: for transferring leaderships, for flushing the store, and
	// for announcing the departure by gossip.
	handOverTime = 2 * time.Second
	flushTime    = 10 * time.Second
	leaveTime    = time.Second
)

func (n *localNode) Close() error {
	n.closing <- struct{}{}
	defer func() { <-n.closing }()
	n.closed.Do(func() {
		var unsynced error
		if n.router != nil && n.Ctx.Err() == nil {
			n.connectors.stop()
			unsynced = n.views.Close()
			n.handOver()
			n.feedStoreInTime()
		}
		// Flush most of the backlog while the member still serves the others.
		flushed := n.flush()
		n.failed = errors.Join(unsynced, flushed, n.stop(n.leave))
	})
	return n.failed
}

// feedStoreInTime waits up to flushTime for the store to catch up after a cold start. On a timeout,
// the changes that the store lacks remain in the logs.
func (n *localNode) feedStoreInTime() {
	ctx, cancel := context.WithTimeout(n.Ctx, flushTime)
	defer cancel()
	if err := n.Settle(ctx); err != nil {
		n.Log.Warn("the store lacks what was written since the cold start; the logs have it", "err", err)
	}
}

// flush waits up to flushTime until the store has every change applied on this member.
func (n *localNode) flush() error {
	if n.cfg.Store == nil || n.router == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), flushTime)
	defer cancel()
	return n.cfg.Store.Flush(ctx)
}

// leave flushes the stopped replicas to the store, and also saves their unfinished transactions,
// which do not appear in the changelog.
func (n *localNode) leave(ended []*groupReplica) error {
	if n.cfg.Store == nil || n.router == nil {
		return nil
	}
	if err := n.flush(); err != nil {
		return err
	}
	n.persistZeros(ended)
	var all []Unfinished
	for _, h := range ended {
		for id, p := range h.FSM.WithFrozen() {
			if by := n.feeds.store.feeder(id); by != nil && by != h {
				continue
			}
			index := h.Raft.Applied()
			if h.Current(id) == nil {
				index = 1 // the partition has moved, so anything its new group saves is newer
			}
			if txns := p.Unfinished(); txns != nil {
				all = append(all, Unfinished{
					Partition: id, At: space.Position{History: p.History(), Seq: p.LastLogged()},
					Index: index, Clock: p.Clock(), Transactions: txns,
				})
			}
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), flushTime)
	defer cancel()
	return n.cfg.Store.Leave(ctx, all)
}

// handOver transfers this member's leaderships to other members where possible, and leaves gossip.
func (n *localNode) handOver() {
	if n.Gossip != nil {
		// Advertise draining, so that other members do not transfer the leaderships back.
		n.Draining.Store(true)
		if err := n.Announce(); err != nil {
			n.Log.Debug("others do not hear that this member goes", "err", err)
		}
	}
	ctx, cancel := context.WithTimeout(n.Ctx, handOverTime)
	defer cancel()
	var wg sync.WaitGroup
	for i := range n.groups {
		if h := n.groups[i].Load(); h != nil && h.serving() != nil {
			wg.Go(func() { h.HandOver(ctx) })
		}
	}
	if _, leads := n.ControlRaft.Leading(); leads {
		wg.Go(func() { n.HandOverControl(ctx) })
	}
	wg.Wait()
	if n.Gossip != nil {
		if err := n.Gossip.Leave(leaveTime); err != nil {
			n.Log.Debug("leaving was not heard by all", "err", err)
		}
	}
}

// stop shuts everything down, in the reverse order of open. It calls leave with the replicas once
// they can no longer apply or answer anything, but still feed the store. A nil leave simulates a
// crash.
func (n *localNode) stop(leave func([]*groupReplica) error) error {
	var failed error
	note := func(err error) { failed = errors.Join(failed, err) }
	n.cancel()
	if n.views != nil {
		n.dispatch.Abort()
		n.bus.Close()
		n.views.Stop()
	}
	if n.Gossip != nil {
		note(n.Gossip.Close())
	}
	n.holding <- struct{}{}
	var ended []*groupReplica
	for i := range n.groups {
		if h := n.groups[i].Load(); h != nil {
			note(h.end())
			ended = append(ended, h)
			n.groups[i].Store(nil)
		}
	}
	<-n.holding
	// No more requests can be answered. The last acknowledged writes may exist only in the logs,
	// and a cluster that stops as a whole restarts from its stores if the logs are gone.
	if leave != nil {
		note(leave(ended))
	}
	for _, h := range ended {
		h.detach()
	}
	if n.ControlRaft != nil {
		note(n.ControlRaft.Close())
	}
	n.wg.Wait()
	if n.router != nil {
		note(n.router.Close())
	}
	note(n.Links.Close())
	if n.Transport != nil {
		note(n.Transport.Close())
	}
	if n.security.admin != nil {
		note(n.security.admin.Close())
	}
	if n.Mux != nil {
		note(n.Mux.Close())
	}
	if n.spill != nil {
		note(n.spill.Close())
	}
	if n.Logs != nil {
		note(n.Logs.Close())
	}
	return failed
}
