package grid

import (
	"log/slog"
	"time"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/internal/backup/schedule"
)

// Config configures the member that [Open] starts. The zero value is a single-member, in-memory
// grid without listeners.
type Config struct {
	// Name identifies the member. It must be unique in the cluster and stable across restarts, and may
	// contain letters, digits, '-', '_' and '.'. If empty, a random name is generated and saved in
	// Dir.
	Name string
	// Dir is the member's data directory, with the raft logs in Dir/raft and the store in Dir/store.
	// If empty, nothing is persisted.
	Dir string
	// InMemory acknowledges a write once a quorum has it in memory, without waiting for disks, even if
	// Dir is set. It is implied if Dir is empty.
	InMemory bool
	// MaxMemory is the memory limit of the whole process in bytes, including the application's own heap; 0 is none.
	// From 80% of it on, writes that add data fail with space.ErrFull and have no effect, while reads and deletes go
	// on. The member's buffers are sized by it. Open does not configure the garbage collector: set GOMEMLIMIT to 90% of it.
	MaxMemory int64
	// Listen is the address (host:port) for other members and remote clients. If empty, the member
	// does not listen and is the grid's only member.
	Listen string
	// Gossip is the address (IP:port) for the membership protocol. It is required with Listen.
	Gossip string
	// Advertise is the host name or IP address at which others reach this member, if that differs from
	// the one it listens on, as with 0.0.0.0 in a container. It is combined with the ports of Listen,
	// Gossip, RESP and HTTP; loopback addresses among those four stay unchanged. Open fails if the
	// name cannot be resolved.
	Advertise string
	// Join lists gossip addresses of other members.
	Join []string
	// Expect is the number of members that bootstrap the cluster, including this one; default 1. It is
	// ignored once the cluster is formed. A cold start waits for all members that the stores list.
	Expect int
	// Cluster is the cluster's name, which separates clusters that can reach each other; default
	// "spacegrid".
	Cluster string
	// Source is the local address for outgoing connections to other members. By default the system
	// chooses it.
	Source string
	// Zone is the member's failure domain. Replicas are spread across zones.
	Zone string
	// RESP and HTTP are the addresses of this member's Redis and HTTP ports, as advertised to clients.
	RESP, HTTP string
	// Version is the program's version, shown in listings. Only its first 32 bytes are advertised.
	Version string
	// Security secures the grid with TLS, users and rules. If nil, any client that can reach a port
	// has full access.
	Security *Security

	// Partitions is the number of partitions, fixed when the grid is formed. The default is 64 if up
	// to eight members form it, or without Groups up to eight whole sets of Copies members. Otherwise it is 256.
	Partitions int
	// Copies is the replication factor, limited by the number of members; default 3.
	Copies int
	// Groups is the number of raft groups that the partitions are divided among, from 1 to 8, fixed
	// when the grid is formed. A group has at most Copies members, and a transaction within one commits in
	// one round. By default a new grid has one group, and the other members hold no data until one is
	// lost or needs half of its MaxMemory.
	// [cluster.GroupsFewest], [cluster.GroupsPreferOne] and [cluster.GroupsAuto] give a new grid another policy.
	Groups int
	// Together keeps all keys of [DefaultSpace] in one partition: see space.Definition. It applies only when a
	// new grid is formed, so give it to all founding members.
	Together bool
	// AcceptLoss lets a cold start proceed without members that do not report, provided that more than
	// half do. Data that only the missing members had is lost. Partitions that are in no store start
	// empty.
	AcceptLoss bool
	// Early lets Open return before a single-member grid is ready. While the member loads its store,
	// reads by key are served and all other requests wait. See [Grid.Ready].
	Early bool
	// Wall is the wall clock for decisions that depend on the time of day, such as the end of a lease
	// given as a date, or how long all members were down. Leases do not run on it while their
	// partition has a leader. Use it to test clocks that are wrong or jump; nil uses the system clock.
	Wall func() time.Time
	// Sinks are the kinds of external sinks that this program supports, by name. Sinks themselves are
	// defined grid-wide: see [Grid.AddSink].
	Sinks map[string]SinkKind
	// Readers are the kinds of readers that this program supports, by name. Every member needs the kinds
	// of readers that load on a miss. Readers themselves are defined grid-wide: see [Grid.AddReader].
	Readers map[string]ReaderKind
	// Backups lets the member write scheduled backups and restore one. It is set by spacegrid serve and
	// by package member.
	Backups schedule.Hosting
	// Units names the processing units that the program will deploy. Until each is deployed, or has a
	// handler from [Grid.Handle], the member does not report ready, and leads only while no member
	// that has its units can. Calls to these units then wait instead of failing with ErrUnknownHandler.
	Units []string
	// Alarms are the thresholds at which a sink, including the member's own store, logs a message and
	// raises an alarm in its status. Zero fields use their defaults.
	Alarms datapump.AlarmLimits
	// Logger receives one line per state change; nil discards them.
	Logger *slog.Logger
	// OnFatal is called once, after an unrecoverable disk failure. From then on the member
	// acknowledges nothing. OnFatal should exit the process and must not call the Grid. If it is nil,
	// the member panics.
	OnFatal func(error)
	// Tune adjusts settings that have no field here, just before the member starts. It is for
	// simulations, such as gridtest, and for measurements.
	Tune func(*cluster.NodeConfig)
}
