package cluster

import (
	"cmp"
	"log/slog"
	"net"
	"path/filepath"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/replica"
	"github.com/spacegrid/spacegrid/internal/disk/folder"
	"github.com/spacegrid/spacegrid/internal/network/wire"
	"github.com/spacegrid/spacegrid/internal/sys/budget"
)

// Values of NodeConfig.Groups that choose the policy of a new cluster instead of a fixed number. With 0, it has one group
// until a member needs half of its memory.
const (
	GroupsFewest    = control.GroupsFewest    // one group for each whole set of Copies members
	GroupsPreferOne = control.GroupsPreferOne // see SetScale.PreferOneGroup
	GroupsAuto      = control.GroupsAuto      // one group per member
)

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
	// Partitions, Copies and Groups apply to a cluster that this member forms; see Form and
	// GroupsFewest.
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
	// Zero means spill.DefaultBytes. Spilling also stops before the disk gets short. A negative value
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

// fillDefaults fills in the fields that are open. It returns the sizes that follow from the limit of memory and the size of
// the disk.
func (c *NodeConfig) fillDefaults() budget.Sizes {
	if c.Durability == 0 {
		c.Durability = Memory
		if c.Dir != "" {
			c.Durability = Disk
		}
	}
	if c.Wall == nil {
		c.Wall = time.Now
	}
	c.Retention = cmp.Or(c.Retention, DefaultRetention)
	c.VerifyEvery = cmp.Or(c.VerifyEvery, DefaultVerifyEvery)
	var disk uint64
	if c.Dir != "" {
		_, disk = folder.Room(c.Logs.FS, c.Dir)
	}
	if c.Dir != "" && disk == 0 { // it may not exist yet
		_, disk = folder.Room(c.Logs.FS, filepath.Dir(c.Dir))
	}
	sizes := budget.SizesFor(c.MaxMemory, int64(disk))
	c.RetentionBytes = cmp.Or(c.RetentionBytes, sizes.Retention)
	c.BacklogBytes = cmp.Or(c.BacklogBytes, sizes.Backlog)
	c.Logs.MemTableBytes = cmp.Or(c.Logs.MemTableBytes, uint64(sizes.LogMemTable))
	c.Logs.CacheBytes = cmp.Or(c.Logs.CacheBytes, sizes.LogCache)
	c.Logs.RecentBytes = cmp.Or(c.Logs.RecentBytes, sizes.RecentLog)
	return sizes
}
