package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/replica"
	"github.com/spacegrid/spacegrid/grid/internal/router"
	"github.com/spacegrid/spacegrid/grid/internal/view"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/wire"
	"github.com/spacegrid/spacegrid/internal/service/pubsub"
	"github.com/spacegrid/spacegrid/internal/status/overview"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
	"github.com/spacegrid/spacegrid/internal/sys/budget"
	"github.com/spacegrid/spacegrid/internal/sys/pace"
	"github.com/spacegrid/spacegrid/internal/sys/wake"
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

// NodeConfig configures a member: its identity, its storage and how it finds other members. The
// zero value is a single-member grid in memory.
type NodeConfig struct {
	// Name is the member's name. It must be unique in the cluster and stay the same across
	// restarts. If empty, the name stored in Dir is used, or a random one is generated.
	Name MemberID
	// Dir is the directory for the member's logs and identity. It must not be shared. If empty, all
	// state is in memory, and a restarted member joins as a new one and copies its state from the
	// others.
	Dir string
	// Durability applies to the groups, and is taken from the member that forms the cluster. The
	// default is Disk if Dir is set, and Memory otherwise.
	Durability Durability

	// Listen is the host:port for other members and remote clients. Port 0 picks a free port. If
	// empty, there is no listener and no gossip, and the grid has a single member.
	Listen string
	// Advertise is the address given to other members and clients. The default is the listener's.
	Advertise string
	// GossipAddr, GossipAdvertise, GossipKey, Seeds and ClusterName configure gossip; see
	// GossipConfig.
	GossipAddr      string
	GossipAdvertise string
	GossipKey       []byte
	Seeds           []string
	ClusterName     string
	// Source is the local address for outgoing connections, including gossip. If empty, the system
	// chooses it for connections to members, and gossip uses its listening address.
	Source string
	// Zone names the member's failure domain.
	Zone string
	// RESP and HTTP are the addresses of the member's Redis and HTTP ports, which other members
	// pass on to their clients.
	RESP, HTTP string
	// Version is the program's version, shown in member listings.
	Version string

	// Expect is the number of members needed to form a new cluster when there is none to join. With
	// 0 or 1, this member can form one alone.
	Expect int
	// Partitions, Copies and Groups apply to a cluster that this member forms; see Form.
	Partitions, Copies, Groups int
	// Together sets that field in the definition of DefaultSpace, if this member forms a new cluster.
	Together bool
	// AcceptLoss lets a cold start proceed without the stores of unreachable members, losing any
	// data that only they held. Partitions that no store has start empty.
	AcceptLoss bool

	// MaxMemory is the memory limit of the whole process, in bytes; 0 is none. Near it, writes that add data to this
	// member's partitions are refused. It also lowers the defaults of RetentionBytes, BacklogBytes and the buffers of
	// Logs, as a small disk does.
	MaxMemory int64
	// NeededMemory returns the bytes that count against MaxMemory, for simulations. It must not block. The default
	// measures the process.
	NeededMemory func() int64

	// Retention is how long changes stay in the changelog, and RetentionBytes limits their size on
	// this member. Changes that a required sink has not committed are kept regardless. Zero means
	// DefaultRetention and DefaultRetentionBytes.
	Retention      time.Duration
	RetentionBytes int64

	// VerifyEvery is the period in which leaders compare the replicas of all their partitions once.
	// Zero means DefaultVerifyEvery. If negative, replicas are only compared on request.
	VerifyEvery time.Duration
	// BacklogBytes limits the bytes of changes that this member keeps in memory for lagging
	// required sinks. At the limit, commands that would add changes wait for up to HoldBackWait and
	// then fail with a *HeldBackError (backpressure). Zero means DefaultBacklogBytes and
	// DefaultHoldBackWait. With a negative wait they fail immediately.
	BacklogBytes int64
	HoldBackWait time.Duration
	// SpillBytes limits the bytes of that backlog that may spill to Dir. The rest stays in memory.
	// Zero means spill.DefaultBytes, as long as a tenth of the disk is free. A negative value
	// disables spilling.
	SpillBytes int64

	// Store persists the partitions for a cold start. It may be nil.
	Store Store
	// Sinks feeds external sinks from the partitions that this member leads. If nil, that is left
	// to the other members.
	Sinks Sinks
	// Handlers runs calls to processing units. It may be nil.
	Handlers Invoker

	// Timing sets the raft timeouts of every group.
	Timing replica.Timing
	// Wall is the wall clock for all decisions that depend on the time of day. It may be wrong and
	// may jump. The default is time.Now.
	Wall func() time.Time
	// Logger receives messages for operators. If nil, they are discarded.
	Logger *slog.Logger
	// SnapshotLogBytes is how many bytes of log a group applies between snapshots. Half the size of
	// a snapshot is used instead if that is larger. The default is replica.DefaultSnapshotLogBytes.
	SnapshotLogBytes int64
	// Logs and Snapshots configure log and snapshot storage in Dir. Their own Dir fields are
	// ignored.
	Logs      replica.LogStorageConfig
	Snapshots replica.SnapshotStoreConfig
	// Security makes the member part of a secured grid. If nil, the grid is open to any client that
	// can reach a port.
	Security *Security

	// Network replaces TCP and UDP, for simulations.
	Network Network

	first        bool          // makes the member support only space.LevelFirst, for tests
	snapshotLate time.Duration // added to snapshotAfter, for tests
}

// Network replaces the network through which a member reaches the others.
type Network struct {
	Listen func(addr string) (net.Listener, error)
	Dial   wire.Dialer
	Gossip *MemTransport
}

// localNode is the state behind a [Node], where its exported methods are documented.
//
// Its background goroutines form or join a cluster, open and close replicas to match the placement
// table, and sweep the store. While the member leads the control group, they also reconcile the
// cluster's membership and groups. Each replica has further goroutines of its own.
type localNode struct {
	// Each part owns its state, and none holds the node. newNode connects them.
	nodeEnv
	memberStorage
	memberIdentity
	peerServer
	controlPlane
	changeBacklog

	transport *replica.Transport
	router    *Router
	views     *view.Set
	cuts      *snapshotServer
	dispatch  memberDispatch
	bus       *pubsub.Bus

	diskProbes atomic.Int32 // of peers, in progress

	roles    wake.Notifier // signals that this member gained or lost the leadership of a group
	security memberSecurity
	clocks   partitionClocks

	feeds        memberFeeds
	order        commitOrder
	copyThrottle copyThrottle
	dismissal    removalHandler
	connectors   connectorPlane
	replacement  replacement
	front        router.Forwarder // the entry point for callers

	groups [control.GroupLimit + 1]atomic.Pointer[groupReplica]
	// holding is a one-slot semaphore, held while replicas are opened and closed. That can be slow,
	// and a simulation's clock advances while a goroutine waits on a channel, but not on a mutex.
	holding chan struct{}
	hashing sync.Mutex // limits the member to computing one digest at a time, across all groups

	monitor   *overview.Monitor
	pressures pressureTable
	evictor   evictor
	// storedAtStart caches the description of the store for the reads during a cold start.
	storedAtStart atomic.Pointer[StoredGrid]

	opened  atomic.Bool // set once cgroup and router exist
	cancel  context.CancelFunc
	wg      sync.WaitGroup
	closing chan struct{} // one-slot semaphore held during Close; a channel for the same reason as holding
	closed  sync.Once
	failed  error // the result of Close
}

func openNode(ctx context.Context, cfg NodeConfig) (*localNode, error) {
	n := newNode(cfg)
	n.feeds.init(cfg.Store, cfg.Sinks)
	n.order.init(n)
	n.evictor.init(n)
	n.copyThrottle.n, n.dismissal.n, n.dismissal.why = n, n, make(chan error, 1)
	pace.Hurry(n.copyThrottle.urgent)
	if n.log == nil {
		n.log = slog.New(slog.DiscardHandler)
	}
	if n.cfg.Durability == 0 {
		n.cfg.Durability = Memory
		if cfg.Dir != "" {
			n.cfg.Durability = Disk
		}
	}
	if n.cfg.Wall == nil {
		n.cfg.Wall = time.Now
	}
	n.cfg.Retention = cmp.Or(n.cfg.Retention, DefaultRetention)
	n.cfg.VerifyEvery = cmp.Or(n.cfg.VerifyEvery, DefaultVerifyEvery)
	n.applySizes()
	n.monitor = newMonitor(n)
	if cfg.MaxMemory > 0 {
		n.monitor.Limits.Scripts = budget.NewPool(n.sizes.Scripts)
	}
	if n.cfg.Logs.OnSync == nil {
		n.cfg.Logs.OnSync = n.monitor.Syncs.Observe
	}
	n.ctx, n.cancel = context.WithCancel(context.Background())
	n.replacement.ended, n.replacement.end = context.WithCancelCause(context.Background())
	if err := n.open(ctx); err != nil {
		return nil, errors.Join(err, n.Close())
	}
	return n, nil
}

// newNode connects the parts of a Node. It opens nothing.
func newNode(cfg NodeConfig) *localNode {
	n := &localNode{holding: make(chan struct{}, 1), closing: make(chan struct{}, 1)}
	n.nodeEnv = nodeEnv{cfg: cfg, log: cfg.Logger, shutdown: n.Close}
	env := &n.nodeEnv
	n.memberStorage = memberStorage{nodeEnv: env}
	n.memberIdentity = memberIdentity{nodeEnv: env, disk: &n.memberStorage}
	n.controlPlane = controlPlane{
		nodeEnv: env, identity: &n.memberIdentity, disk: &n.memberStorage, network: &n.peerServer, roleChanged: &n.roles, control: NewControl(),
	}
	n.peerServer = peerServer{nodeEnv: env, identity: &n.memberIdentity, disk: &n.memberStorage, state: n.control.State}
	n.changeBacklog = changeBacklog{
		nodeEnv: env, state: n.control.State, listLogs: n.changelogs, listBacklogs: n.sinkBacklogs, spillDue: make(chan struct{}, 1),
		memoryLevel: func() budget.Level { return n.monitor.Limits.Read().Memory },
	}
	n.security = memberSecurity{nodeEnv: env, identity: &n.memberIdentity, network: &n.peerServer, users: userRegistry{
		identity: &n.memberIdentity, network: &n.peerServer, plane: &n.controlPlane,
		replicaOf: n.replicaOf, decide: n.decideUnlessSealed, syncGate: func() { n.security.gate.Sync() },
	}}
	return n
}

// open starts all parts, beginning with storage. Close releases whatever it started, even if it
// failed partway.
func (n *localNode) open(ctx context.Context) error {
	if n.cfg.Durability == Disk && n.cfg.Dir == "" {
		return errors.New("cluster: durability disk needs a data directory (set Dir, or choose memory)")
	}
	n.clocks.slot = make(chan struct{}, 1)
	listen := func() error { return n.listen(ctx, n.security.securePort) }
	for _, step := range []func() error{n.openStorage, n.openSpill, n.identify, listen, n.openGossip, n.outlive, n.openTransport, n.openControl} {
		if err := ctx.Err(); err != nil {
			return err
		}
		if err := step(); err != nil {
			return err
		}
	}
	n.router = NewRouter(RouterConfig{Topology: topology{&n.controlPlane}, Self: n.name, Local: &n.front, Peek: n.peek, Dial: n.dialMember})
	router.ReadFromReplicas(n.router, n.readReplicas)
	router.SpeculateOnReplicas(n.router, n.readSpeculative, commitNotices{n})
	n.front = router.Forwarder{Service: n, Router: n.router, HasCopy: n.hasCopy}
	n.views = newMemberViews(n)
	n.cuts = newSnapshotServer(n)
	n.dispatch.open(n)
	n.bus = newMemberBus(n)
	if err := n.security.openGuard(n.router, &n.wg); err != nil {
		return err
	}
	n.loadZeros()
	n.observeSite()
	n.connectors.start(n)
	n.startPressureMonitor()
	n.serve()
	n.wg.Go(newBootstrapper(&n.controlPlane).run)
	n.wg.Go((&replicaReconciler{n: n}).run)
	n.wg.Go(newControlReconciler(&n.controlPlane, n.seemsAlive).run)
	n.wg.Go(func() { runMembershipController(n) })
	n.wg.Go((&storeSweeper{n: n}).run)
	n.wg.Go(n.evictor.run)
	n.wg.Go(n.evictor.uses.run)
	n.wg.Go(n.views.Run)
	n.wg.Go(n.resolve)
	n.wg.Go(n.watchClocks)
	n.wg.Go(n.followPeers)
	n.wg.Go(n.watchSeal)
	if deploying(&n.cfg) {
		n.wg.Go(n.announceDeployed)
	}
	if n.storage != nil {
		n.wg.Go((&diskWatcher{n: n}).run)
	}
	if n.spill != nil {
		n.wg.Go(n.spillLogs)
	}
	return nil
}

func (n *localNode) Name() MemberID { return n.name }

func (n *localNode) Addr() string {
	if n.cfg.Listen == "" {
		return ""
	}
	return n.addr
}

func (n *localNode) GossipAddr() string { return n.gossipAddr() }

func (n *localNode) Router() *Router { return n.router }

func (n *localNode) Ready(ctx context.Context) error {
	if err := n.router.Ready(ctx); err != nil {
		return err
	}
	for _, g := range n.control.State().Groups {
		for slices.Contains(n.control.State().Table, g.ID) {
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
	for wait := backoff.Min; ; wait = backoff.Next(wait) {
		err := n.Refresh(ctx)
		if err == nil {
			return nil
		}
		if !backoff.Pause(ctx, wait) {
			return fmt.Errorf("cluster: this member does not know what the cluster has decided meanwhile: %w", err)
		}
	}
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
		if n.router != nil && n.ctx.Err() == nil {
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
	ctx, cancel := context.WithTimeout(n.ctx, flushTime)
	defer cancel()
	if err := n.Settle(ctx); err != nil {
		n.log.Warn("the store lacks what was written since the cold start; the logs have it", "err", err)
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
			if h.current(id) == nil {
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
	if n.gossip != nil {
		// Advertise draining, so that other members do not transfer the leaderships back.
		n.draining.Store(true)
		if err := n.announce(); err != nil {
			n.log.Debug("others do not hear that this member goes", "err", err)
		}
	}
	ctx, cancel := context.WithTimeout(n.ctx, handOverTime)
	defer cancel()
	var wg sync.WaitGroup
	for i := range n.groups {
		if h := n.groups[i].Load(); h != nil && h.serving() != nil {
			wg.Go(func() { h.HandOver(ctx) })
		}
	}
	if _, leads := n.cgroup.Leading(); leads {
		wg.Go(func() { n.handOverControl(ctx) })
	}
	wg.Wait()
	if n.gossip != nil {
		if err := n.gossip.Leave(leaveTime); err != nil {
			n.log.Debug("leaving was not heard by all", "err", err)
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
	if n.gossip != nil {
		note(n.gossip.Close())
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
	if n.cgroup != nil {
		note(n.cgroup.Close())
	}
	n.wg.Wait()
	if n.router != nil {
		note(n.router.Close())
	}
	note(n.links.Close())
	if n.transport != nil {
		note(n.transport.Close())
	}
	if n.security.admin != nil {
		note(n.security.admin.Close())
	}
	if n.mux != nil {
		note(n.mux.Close())
	}
	if n.spill != nil {
		note(n.spill.Close())
	}
	if n.storage != nil {
		note(n.storage.Close())
	}
	return failed
}
