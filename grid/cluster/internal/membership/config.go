package membership

import (
	"context"
	"io"
	"log/slog"
	"net"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/gossip"
	"github.com/spacegrid/spacegrid/grid/cluster/internal/group"
	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/replica"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/wire"
)

// Config is what a Member needs of its node. The fields of the first paragraph are those of cluster.NodeConfig, which
// documents them, with their defaults filled in.
type Config struct {
	Name                        control.MemberID
	Dir                         string
	Durability                  control.Durability
	Listen, Advertise           string
	GossipAddr, GossipAdvertise string
	GossipKey                   []byte
	Seeds                       []string
	ClusterName, Source, Zone   string
	RESP, HTTP, Version         string
	Expect                      int
	Partitions, Copies, Groups  int
	Together, AcceptLoss        bool
	VerifyEvery                 time.Duration
	Timing                      replica.Timing
	Wall                        func() time.Time
	Logger                      *slog.Logger
	Logs                        replica.LogStorageConfig
	Snapshots                   replica.SnapshotStoreConfig
	Network                     Network

	// Secured says that the member has certificates.
	Secured bool
	// FirstLevel makes the member support only space.LevelFirst, for tests.
	FirstLevel bool
	// Store is the member's store, or nil.
	Store Store
	// Restore fills that store from a backup. It is nil if the member was given none.
	Restore func(context.Context) error
	// CheckLevel can refuse a level because of a standby site. It may be nil.
	CheckLevel func(context.Context, space.Level) error
	// Node is the rest of the member.
	Node Node
}

// Network is cluster.Network.
type Network struct {
	Listen func(addr string) (net.Listener, error)
	Dial   wire.Dialer
	Gossip *gossip.MemTransport
}

// Store is the part of cluster.Store that a cold start reads. Its methods are documented there.
type Store interface {
	Stored(ctx context.Context) (StoredGrid, error)
	Export(ctx context.Context, p space.PartitionID, w io.Writer) error
	Import(ctx context.Context, r io.Reader, b space.Beginning) (*space.Partition, error)
}

// Node is what a Member asks of the parts above it.
type Node interface {
	// Answer serves a request of any kind, which the member has sent to itself.
	Answer(ctx context.Context, kind uint8, body []byte) ([]byte, error)
	// Replica returns the member's replica of a group of partitions, or nil if it has none that may be read.
	Replica(g control.GroupID) *group.Group
	// Deploying reports whether the member's units are not deployed yet.
	Deploying() bool
	// Dismiss ends the member, and gives its program the reason. It does not block.
	Dismiss(why error)
	// Close closes the member, and waits for its goroutines.
	Close() error
}
