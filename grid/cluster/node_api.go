package cluster

import (
	"context"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/guard"
	"github.com/spacegrid/spacegrid/grid/internal/view"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/connector"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
	"github.com/spacegrid/spacegrid/internal/service/dispatch"
	"github.com/spacegrid/spacegrid/internal/service/pubsub"
	"github.com/spacegrid/spacegrid/internal/status/overview"
)

// Node is one member of a cluster. It takes part in the control group, hosts group replicas, and
// serves requests from its own process and, through its listener, from others.
type Node struct {
	friendAccess

	// local is always a *localNode. The interface keeps that type from importers, each of which would compile
	// the methods of every generic type that it reaches, even through private fields: those of Pebble among them.
	local nodeMethods
}

type nodeMethods interface { //nolint:interfacebloat // the released methods of Node
	Service

	Name() MemberID
	Addr() string
	GossipAddr() string
	Router() *Router
	Ready(ctx context.Context) error
	Refresh(ctx context.Context) error
	Settle(ctx context.Context) error
	PrepareStop(ctx context.Context) error
	Dismissed() <-chan error
	PeerAddrs() []string
	Close() error
	SetBackups(ctx context.Context, before, text string) error
	Connectors() *connector.Host
	Dispatcher() *dispatch.Dispatcher
	Monitor() *overview.Monitor
	PubSub() (*pubsub.Bus, pubsub.Keyspace)
	Guard() *guard.Guard
	HoldsBack(sink string) bool
	Watermark(ctx context.Context, p space.PartitionID, sink space.SinkID) (seq space.Seq, err error)
	AwaitDurable(ctx context.Context, p space.PartitionID, seq space.Seq, version uint64) error
	Elements(id space.ID, key []byte, version space.Seq) *structure.Structure
	Views() *view.Set
}

// OpenNode starts a member and returns once it is running. Use [Node.Ready] to wait until the
// cluster serves requests. It fails if the data directory or the addresses cannot be used.
func OpenNode(ctx context.Context, cfg NodeConfig) (*Node, error) {
	local, err := openNode(ctx, cfg)
	if err != nil {
		return nil, err
	}
	return &Node{local: local}, nil
}

// localOf returns the state of n, or nil if n is nil. As a method, its signature would expose the type to importers.
func localOf(n *Node) *localNode {
	if n == nil {
		return nil
	}
	return n.local.(*localNode)
}

// Name returns the member's name.
func (n *Node) Name() MemberID { return n.local.Name() }

// Addr returns the address advertised to other members and remote clients, or "" if there is no
// listener.
func (n *Node) Addr() string { return n.local.Addr() }

// GossipAddr returns the address that other members can use as a seed, or "" if there is no
// listener.
func (n *Node) GossipAddr() string { return n.local.GossipAddr() }

// Router returns the router that reaches all partitions through this member. Closing the Node
// closes it.
func (n *Node) Router() *Router { return n.local.Router() }

// Ready blocks until the cluster is formed, every group has a serving leader and this member's
// control state is up to date. It fails if ctx ends first.
func (n *Node) Ready(ctx context.Context) error { return n.local.Ready(ctx) }

// Refresh implements Topology. It blocks until this member has applied everything that the control
// group had committed at the time of the call, and fails after one second.
func (n *Node) Refresh(ctx context.Context) error { return n.local.Refresh(ctx) }

// Settle makes every group on this member feed the store, including those that have just been
// loaded from it. A Flush after Settle therefore leaves the store complete. Settle blocks while
// snapshots are written.
func (n *Node) Settle(ctx context.Context) error { return n.local.Settle(ctx) }

// PrepareStop blocks until every group has a quorum without this member and without all others that
// are stopping or down. If necessary, it has replicas copied to members that stay. Call it before
// Close, with a deadline; the member keeps serving meanwhile.
//
// It returns nil without waiting if no group needs the member, and also if waiting cannot help: with
// fewer than three copies, or if fewer members stay than there are copies, as when the whole cluster
// stops. An error means that groups will have no quorum once the member is closed.
func (n *Node) PrepareStop(ctx context.Context) error { return n.local.PrepareStop(ctx) }

// Dismissed delivers [ErrRemoved] or [ErrOutlived], once, when the cluster continues without this
// member. Close the member then. Otherwise it closes itself: immediately after ErrOutlived, and one
// minute after ErrRemoved. It still forwards requests during that minute.
func (n *Node) Dismissed() <-chan error { return n.local.Dismissed() }

// PeerAddrs returns the peer addresses of the other members that gossip sees. Unlike those in
// [Node.State], they stay current after this member has been removed.
func (n *Node) PeerAddrs() []string { return n.local.PeerAddrs() }

// Close shuts the member down gracefully. It waits for its writes to eventual spaces, transfers its
// leaderships, announces its departure and flushes its store, each with a timeout, and then stops.
// It is safe to call more than once.
func (n *Node) Close() error { return n.local.Close() }

// State implements Service.
func (n *Node) State(ctx context.Context) (*State, error) { return n.local.State(ctx) }

// AgreedState implements Service.
func (n *Node) AgreedState(ctx context.Context) (*State, error) { return n.local.AgreedState(ctx) }

// Hello implements Service.
func (n *Node) Hello(ctx context.Context, g GroupID) ([]Greeting, error) {
	return n.local.Hello(ctx, g)
}

// Await implements Service. It is a long poll that returns after rpc.WaitSlice at the latest, so
// that a caller has to show that it is still there.
func (n *Node) Await(ctx context.Context, g GroupID) error { return n.local.Await(ctx, g) }

// Submit implements Service.
func (n *Node) Submit(ctx context.Context, g GroupID, subs []Submission) []Outcome {
	return n.local.Submit(ctx, g, subs)
}

// Read implements Service.
func (n *Node) Read(ctx context.Context, g GroupID, level Level, gets []Get) ([]Found, error) {
	return n.local.Read(ctx, g, level, gets)
}

// Match implements Service.
func (n *Node) Match(ctx context.Context, g GroupID, level Level, q Match) (Matched, error) {
	return n.local.Match(ctx, g, level, q)
}

// Browse implements Service.
func (n *Node) Browse(ctx context.Context, g GroupID, level Level, q Browse) (Browsed, error) {
	return n.local.Browse(ctx, g, level, q)
}

// Aggregate implements Service.
func (n *Node) Aggregate(ctx context.Context, g GroupID, level Level, q Aggregate) (Aggregated, error) {
	return n.local.Aggregate(ctx, g, level, q)
}

// Explain implements Service.
func (n *Node) Explain(ctx context.Context, g GroupID, q Match) (Explained, error) {
	return n.local.Explain(ctx, g, q)
}

// Invoke implements Service.
func (n *Node) Invoke(ctx context.Context, g GroupID, call Invocation) ([]byte, error) {
	return n.local.Invoke(ctx, g, call)
}

// Follow implements Service.
func (n *Node) Follow(ctx context.Context, req FollowRequest, send func(FollowItem) error) error {
	return n.local.Follow(ctx, req, send)
}

// Control implements Service. It rejects the internal commands that members use to manage
// membership and placement.
func (n *Node) Control(ctx context.Context, c Command) (Reply, error) { return n.local.Control(ctx, c) }

// HandOver implements Service. It transfers a group's leadership to an up-to-date replica, and
// blocks for at most two seconds. The preferred leader regains the group within seconds.
func (n *Node) HandOver(ctx context.Context, g GroupID) error { return n.local.HandOver(ctx, g) }

// Operate forwards a request about sinks to NodeConfig.Sinks. It fails if that is nil.
func (n *Node) Operate(ctx context.Context, request []byte) ([]byte, error) {
	return n.local.Operate(ctx, request)
}

// Inspect implements Service. The topics about this member are "status", "members", "partitions",
// "table", "digest", "verify", "pump", "sinks", "spaces", "scale" and "upgrade". Those about the
// whole grid are "overview", "history" and "events". All are read-only except "verify", which
// compares the replicas of the partitions that this member leads.
func (n *Node) Inspect(ctx context.Context, what string) ([]byte, error) {
	return n.local.Inspect(ctx, what)
}

// SetBackups replaces the definitions of the scheduled backups, if State.Backups still returns before.
// Applications do not need it.
func (n *Node) SetBackups(ctx context.Context, before, text string) error {
	return n.local.SetBackups(ctx, before, text)
}

// Connectors returns the part of the member that hosts readers and the producers of brokers.
// Applications do not need it.
func (n *Node) Connectors() *connector.Host { return n.local.Connectors() }

// Dispatcher returns the part of the member that balances calls of services. It is exported for package grid.
func (n *Node) Dispatcher() *dispatch.Dispatcher { return n.local.Dispatcher() }

// Monitor returns the member's meters and its view of the grid, for use by this module's ports.
// Applications get the view as JSON from Inspect("overview").
func (n *Node) Monitor() *overview.Monitor { return n.local.Monitor() }

// PubSub returns the member's channels, and its source of keyspace events. It is exported for package grid.
func (n *Node) PubSub() (*pubsub.Bus, pubsub.Keyspace) { return n.local.PubSub() }

// Guard returns the authorizing path to the partitions, or nil in an open grid. It is exported for
// package grid.
func (n *Node) Guard() *guard.Guard { return n.local.Guard() }

// HoldsBack reports whether this member is applying backpressure to writes because the named sink
// lags. Only groups that it currently leads count.
func (n *Node) HoldsBack(sink string) bool { return n.local.HoldsBack(sink) }

// Watermark returns a sink's replicated watermark for a partition, or 0 if the replicas do not know
// the sink. It fails with a *NotLeaderError if this member does not host the partition.
func (n *Node) Watermark(ctx context.Context, p space.PartitionID, sink space.SinkID) (seq space.Seq, err error) {
	return n.local.Watermark(ctx, p, sink)
}

// AwaitDurable blocks until the replicated watermarks show that a change is durable in every
// required sink, or until ctx ends. This member must lead the partition. The list of sinks comes
// from the control state at the given version or later, because a partition learns of a new sink
// slightly after the client that added it.
func (n *Node) AwaitDurable(ctx context.Context, p space.PartitionID, seq space.Seq, version uint64) error {
	return n.local.AwaitDurable(ctx, p, seq, version)
}

// Elements returns the structure under a key if this member has a replica with that version of it, and otherwise
// nil. It does not block. Applications do not need it.
func (n *Node) Elements(id space.ID, key []byte, version space.Seq) *structure.Structure {
	return n.local.Elements(id, key, version)
}

// Views returns the member's views. It is exported for package grid.
func (n *Node) Views() *view.Set { return n.local.Views() }
