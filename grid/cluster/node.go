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

	"github.com/spacegrid/spacegrid/grid/cluster/internal/control"
	"github.com/spacegrid/spacegrid/grid/cluster/internal/router"
	"github.com/spacegrid/spacegrid/grid/replica"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/backoff"
	"github.com/spacegrid/spacegrid/internal/overview"
	"github.com/spacegrid/spacegrid/internal/pace"
	"github.com/spacegrid/spacegrid/internal/wake"
	"github.com/spacegrid/spacegrid/internal/wire"
)

// Invoker runs the handlers of units that this process hosts.
type Invoker interface {
	// Invoke runs one call as a transaction over v and returns the operations
	// that make it: checks of what was read, writes, and the response. It has no
	// other effect and may be run again. An error refuses the call; the checks of
	// what led to it are returned all the same.
	Invoke(ctx context.Context, call *Invocation, v View) ([]space.Op, error)
}

// View is a partition as a handler sees it, on the leader.
type View interface {
	Partitions() int
	// Definition returns the definition of a space by name, nil if there is none.
	Definition(name string) *space.Definition
	// Get returns an entry; one whose lease has ended is not found.
	Get(id space.ID, key []byte) (space.Entry, space.Code)
}

// NodeConfig says who a member is, where it keeps what it has and whom it meets.
// The zero value is a grid of one member in memory.
type NodeConfig struct {
	// Name is the member's name, unique in the cluster and the same after a
	// restart. Empty: the one that is kept in Dir, or a new one.
	Name MemberID
	// Dir keeps logs and identity; the member is its only user. Empty: everything
	// is in memory, and a restarted member is a new one that takes its state
	// from the others.
	Dir string
	// Durability of the groups, decided by the member that forms the cluster.
	// Default Disk with a Dir, Memory without.
	Durability Durability

	// Listen is the host:port for other members and remote clients, port 0 picks
	// one. Empty: none, and no gossip; a grid of one member.
	Listen string
	// Advertise is what others are told instead of the address listened on.
	Advertise string
	// GossipAddr, GossipAdvertise, GossipKey and Seeds are those of GossipConfig.
	GossipAddr      string
	GossipAdvertise string
	GossipKey       []byte
	Seeds           []string
	ClusterName     string
	// Source is the address that outgoing connections are bound to, those of gossip
	// too, if any. Empty: the system chooses for members, and gossip leaves from
	// where it listens.
	Source string
	// Zone names what fails together with this member.
	Zone string
	// RESP and HTTP are the addresses of this member's doors, for others to tell
	// their clients.
	RESP, HTTP string
	// Version of the program, for listings.
	Version string

	// Expect is how many members form the cluster together, if there is none to
	// join. 0 and 1: this one alone.
	Expect int
	// Partitions, Copies and Groups of a cluster that this member forms; see Form.
	Partitions, Copies, Groups int
	// AcceptLoss lets a cold start go on without the stores of members that do
	// not answer, and lose what only they had. Partitions that no store has begin
	// empty.
	AcceptLoss bool

	// Changes are kept for Retention, but no more than RetentionBytes of them on
	// this member; what a required sink lacks is kept in any case. 0:
	// DefaultRetention, DefaultRetentionBytes.
	Retention      time.Duration
	RetentionBytes int64

	// VerifyEvery is how long the leaders take to compare the replicas of all their
	// partitions once. 0: DefaultVerifyEvery; negative: only when asked to.
	VerifyEvery time.Duration
	// BacklogBytes is how many bytes of changes this member keeps in memory for required
	// sinks that are behind, and HoldBackWait for how long commands that would add
	// to them wait before they are refused with a *HeldBackError. 0:
	// DefaultBacklogBytes, DefaultHoldBackWait; a negative wait refuses at once.
	BacklogBytes int64
	HoldBackWait time.Duration
	// SpillBytes is how many bytes of such changes this member keeps in Dir before memory
	// is to hold them. 0: spill.DefaultBytes, as long as a tenth of the disk is free;
	// negative: none.
	SpillBytes int64

	// Store keeps the record of the partitions, if there is to be one.
	Store Store
	// Sinks feeds external sinks from the partitions that this member leads; nil:
	// they are fed by the others.
	Sinks Sinks
	// Handlers run units' requests, if there are any.
	Handlers Invoker

	// Timing of every group.
	Timing replica.Timing
	// Wall tells the time of day wherever a decision depends on it. It may be wrong
	// and may jump. Nil: the system's.
	Wall func() time.Time
	// Logger gets what an operator should know; nil discards it.
	Logger *slog.Logger
	// SnapshotLogBytes is how much log a group applies between snapshots, or half of what
	// a snapshot takes if that is more. Default replica.DefaultSnapshotLogBytes.
	SnapshotLogBytes int64
	// Logs and Snapshots are how logs and snapshots are kept in Dir. Their Dir is
	// not looked at.
	Logs      replica.LogStorageConfig
	Snapshots replica.SnapshotStoreConfig
	// Security closes the grid; nil leaves it open to whoever reaches a port.
	Security *Security

	// Network replaces TCP and UDP, for simulations.
	Network Network

	first        bool          // the member knows space.LevelFirst alone, for tests
	snapshotLate time.Duration // added to snapshotAfter, for tests
}

// Network is how a member reaches others.
type Network struct {
	Listen func(addr string) (net.Listener, error)
	Dial   wire.Dialer
	Gossip *MemTransport
}

// Node is one member of a cluster: it takes part in the control group, holds
// replicas of groups, and serves both its own process and, through its listener,
// others.
//
// Its goroutines are: one that forms or joins a cluster, one that opens and
// closes replicas as the table says, one that governs the cluster while this
// member leads the control group, its steward and its sweeper, and some for each replica held.
type Node struct {
	nodeEnv
	memberStorage
	memberIdentity
	peerServer
	controlPlane
	changeBacklog

	transport *replica.Transport
	router    *Router

	roles    wake.Bell // this member has begun or ceased to lead a group
	security memberSecurity
	clocks   partitionClocks

	feeds        memberFeeds
	copyThrottle copyThrottle
	dismissal    removalHandler
	front        router.Forwarder // the member as its callers see it

	groups [control.GroupLimit + 1]atomic.Pointer[groupReplica]
	// holding has one slot, which is filled while replicas are opened and closed. That may take a
	// while: waiting for a channel lets the clock of a simulation go on, waiting for a lock does not.
	holding chan struct{}
	hashing sync.Mutex // held while a digest is computed: one at a time, whatever the number of groups

	monitor *overview.Monitor

	opened  atomic.Bool // cgroup and router are there
	cancel  context.CancelFunc
	wg      sync.WaitGroup
	closing chan struct{} // one slot, filled during Close; a channel for the reason of holding
	closed  sync.Once
	failed  error // of Close

}

// OpenNode starts a member. It returns once the member runs; Ready tells when the
// cluster serves. Errors are those of its folder and addresses.
func OpenNode(ctx context.Context, cfg NodeConfig) (*Node, error) {
	n := newNode(cfg)
	n.feeds.init(cfg.Store, cfg.Sinks)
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
	n.cfg.RetentionBytes = cmp.Or(n.cfg.RetentionBytes, DefaultRetentionBytes)
	n.monitor = overview.New(inspector{n}, n.log)
	if n.cfg.Logs.OnSync == nil {
		n.cfg.Logs.OnSync = n.monitor.Syncs.Observe
	}
	n.ctx, n.cancel = context.WithCancel(context.Background())
	if err := n.open(ctx); err != nil {
		return nil, errors.Join(err, n.Close())
	}
	return n, nil
}

// newNode connects the parts of a Node. It opens nothing.
func newNode(cfg NodeConfig) *Node {
	n := &Node{holding: make(chan struct{}, 1), closing: make(chan struct{}, 1)}
	n.nodeEnv = nodeEnv{cfg: cfg, log: cfg.Logger, shutdown: n.Close}
	env := &n.nodeEnv
	n.memberStorage = memberStorage{nodeEnv: env}
	n.memberIdentity = memberIdentity{nodeEnv: env, disk: &n.memberStorage}
	n.controlPlane = controlPlane{
		nodeEnv: env, identity: &n.memberIdentity, disk: &n.memberStorage, network: &n.peerServer, roleChanged: &n.roles, control: NewControl(),
	}
	n.peerServer = peerServer{nodeEnv: env, identity: &n.memberIdentity, disk: &n.memberStorage, state: n.control.State}
	n.changeBacklog = changeBacklog{nodeEnv: env, state: n.control.State, listLogs: n.changelogs}
	n.security = memberSecurity{nodeEnv: env, identity: &n.memberIdentity, network: &n.peerServer, users: userRegistry{
		identity: &n.memberIdentity, network: &n.peerServer, plane: &n.controlPlane,
		replicaOf: n.replicaOf, syncGate: func() { n.security.gate.Sync() },
	}}
	return n
}

// open starts everything, from the disk up. What it has started is closed by
// Close, also after an error.
func (n *Node) open(ctx context.Context) error {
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
	n.router = NewRouter(RouterConfig{Topology: topology{&n.controlPlane}, Self: n.name, Local: &n.front, Peek: n.peek, Dial: n.dial})
	n.front = router.Forwarder{Service: n, Router: n.router}
	if err := n.security.openGuard(n.router, &n.wg); err != nil {
		return err
	}
	n.loadZeros()
	n.serve()
	n.wg.Go(newBootstrapper(&n.controlPlane).run)
	n.wg.Go((&replicaReconciler{n: n}).run)
	n.wg.Go(newControlReconciler(&n.controlPlane, n.seemsAlive).run)
	n.wg.Go(func() { runMembershipController(n) })
	n.wg.Go((&storeSweeper{n: n}).run)
	n.wg.Go(n.resolve)
	n.wg.Go(n.watchClocks)
	if n.spill != nil {
		n.wg.Go(n.spillLogs)
	}
	return nil
}

// Name returns the member's name.
func (n *Node) Name() MemberID { return n.name }

// Addr returns the address that other members and remote clients are told, "" if
// there is no listener.
func (n *Node) Addr() string {
	if n.cfg.Listen == "" {
		return ""
	}
	return n.addr
}

// GossipAddr returns the address that others may be given as a seed, "" if there
// is no listener.
func (n *Node) GossipAddr() string { return n.gossipAddr() }

// Router returns the way to all partitions through this member. It is closed with
// the Node.
func (n *Node) Router() *Router { return n.router }

// Ready waits until the cluster is formed and every group has a leader that
// serves.
func (n *Node) Ready(ctx context.Context) error {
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
	// A member that was away knows spaces again once it has what was agreed on
	// meanwhile.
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

// replicaOf returns the replica of a group on this member that may be used, or nil.
func (n *Node) replicaOf(g GroupID) *groupReplica {
	if int64(g) >= int64(len(n.groups)) {
		return nil
	}
	if h := n.groups[g].Load(); h != nil && !h.quarantined.Load() {
		return h
	}
	return nil
}

const (
	// handOverTime bounds how long a closing member waits for others to take over
	// what it leads, and flushTime how long for its store.
	handOverTime = 2 * time.Second
	flushTime    = 10 * time.Second
	leaveTime    = time.Second
)

// Close hands over what this member leads, tells the others that it goes, lets
// its store catch up, each for a bounded time, and stops. It is safe to call
// twice.
func (n *Node) Close() error {
	n.closing <- struct{}{}
	defer func() { <-n.closing }()
	n.closed.Do(func() {
		if n.router != nil && n.ctx.Err() == nil {
			n.handOver()
			n.feedStoreInTime()
		}
		// Most of the backlog, while the others are served yet.
		flushed := n.flush()
		n.failed = errors.Join(flushed, n.stop(n.leave))
	})
	return n.failed
}

// feedStoreInTime lets the store have everything, if that does not take too long: without
// it what the store lacks is in the logs.
func (n *Node) feedStoreInTime() {
	ctx, cancel := context.WithTimeout(n.ctx, flushTime)
	defer cancel()
	if err := n.Settle(ctx); err != nil {
		n.log.Warn("the store lacks what was written since the cold start; the logs have it", "err", err)
	}
}

// flush waits until the store has all that has been applied here.
func (n *Node) flush() error {
	if n.cfg.Store == nil || n.router == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), flushTime)
	defer cancel()
	return n.cfg.Store.Flush(ctx)
}

// leave lets the store have all that the replicas hold, which have ended: also the
// transactions that are under way, of which no change tells.
func (n *Node) leave(ended []*groupReplica) error {
	if n.cfg.Store == nil || n.router == nil {
		return nil
	}
	if err := n.flush(); err != nil {
		return err
	}
	n.persistZeros(ended)
	var all []Unfinished
	for _, h := range ended {
		for id, p := range h.fsm.withFrozen() {
			if by := n.feeds.store.feeder(id); by != nil && by != h {
				continue
			}
			index := h.group.Applied()
			if h.current(id) == nil {
				index = 1 // it has moved: whatever its new group leaves is newer
			}
			if txns := p.Unfinished(); txns != nil {
				all = append(all, Unfinished{
					Partition: id, At: space.Position{History: p.History(), Seq: p.lastLogged()},
					Index: index, Clock: p.Clock(), Transactions: txns,
				})
			}
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), flushTime)
	defer cancel()
	return n.cfg.Store.Leave(ctx, all)
}

// handOverTime makes other members lead what this one leads, where they can.
func (n *Node) handOver() {
	if n.gossip != nil {
		// So that nobody hands back what this member hands over.
		meta := n.describe()
		meta.Flags |= FlagDraining
		if err := n.gossip.UpdateMeta(meta); err != nil {
			n.log.Debug("others do not hear that this member goes", "err", err)
		}
	}
	ctx, cancel := context.WithTimeout(n.ctx, handOverTime)
	defer cancel()
	var wg sync.WaitGroup
	for i := range n.groups {
		if h := n.groups[i].Load(); h != nil && h.serving() != nil {
			wg.Go(func() { h.handOver(ctx) })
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

// stop ends everything, in the reverse order of open. leave is called with the replicas when
// nothing can be applied or answered any more and the store is still fed; nil is a member
// that dies.
func (n *Node) stop(leave func([]*groupReplica) error) error {
	var failed error
	note := func(err error) { failed = errors.Join(failed, err) }
	n.cancel()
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
	// Now that nothing more can be answered: what was answered until a moment ago may
	// be in logs alone, and a cluster that stops as a whole starts from its stores if
	// the logs are gone.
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
