package grid

import (
	"log/slog"
	"time"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/grid/cluster"
)

// Config says what kind of member [Open] starts. The zero value is a grid of one
// member, in memory, without listeners.
type Config struct {
	// Name of the member, unique in the cluster and stable over restarts: letters,
	// digits, '-', '_', '.'. Empty: drawn at random, and kept in Dir.
	Name string
	// Dir is the member's data folder: logs in Dir/raft, the store in Dir/store.
	// Empty: nothing is kept.
	Dir string
	// InMemory acknowledges writes that a majority holds in memory, without
	// waiting for disks, though there is a Dir. Without a Dir it is implied.
	InMemory bool
	// Listen is the address (host:port) for other members and remote clients.
	// Empty: no listener; the grid has this member alone.
	Listen string
	// Gossip is the address (IP:port) for membership. It is needed with Listen.
	Gossip string
	// Advertise is the host, a name or an IP address, at which others reach this member
	// if that is not the one it listens on, as with 0.0.0.0 in a container. Members and
	// clients are told it with the ports of Listen, Gossip, RESP and HTTP; those of the
	// four that are on loopback stay as they are. Open fails if a name cannot be resolved.
	Advertise string
	// Join lists gossip addresses of other members.
	Join []string
	// Expect is how many members form the cluster together, this one included;
	// default 1. It does not matter once the cluster is formed. A cluster that
	// starts from its stores waits for all members that the stores know.
	Expect int
	// Cluster keeps clusters apart that could hear each other; default "spacegrid".
	Cluster string
	// Source is the address that every outgoing connection to other members is bound
	// to; default: what the system chooses.
	Source string
	// Zone groups members that may fail together; replicas are spread over zones.
	Zone string
	// RESP and HTTP are the addresses of this member's doors, told to clients.
	RESP, HTTP string
	// Version of the program, for listings; others are told its first 32 bytes.
	Version string
	// Security closes the grid: TLS, users and rules. Nil: whoever reaches a port may do everything.
	Security *Security

	// Partitions of the grid, fixed when it is formed; default 64 if up to eight members
	// form it, else 256.
	Partitions int
	// Copies of every partition, members permitting; default 3.
	Copies int
	// Groups that agree on writes, each for its share of the partitions, fixed when the
	// grid is formed: 1 to 8. Default: one for each member that forms it, so that all of
	// them lead. One group answers the most writes where the members share a machine; a
	// group has no more members than there are copies.
	Groups int
	// AcceptLoss lets a cold start go on without members that do not report, if
	// more than half do. What only they had is lost. Partitions of which no store has
	// anything left begin empty.
	AcceptLoss bool
	// Early lets Open return before a grid of one member is ready: while it loads what
	// its store has, entries can be read by key, and all else waits. See [Grid.Ready].
	Early bool
	// Wall tells the time of day wherever a decision depends on it, such as when a
	// lease ends that was given as a date, or how long no member has run. While a
	// partition has a leader its leases do not run by it. It is
	// there to try out clocks that are wrong or jump; nil is the system's.
	Wall func() time.Time
	// Sinks are the kinds of external sinks that this program knows, by name. Sinks
	// are defined for the whole grid: see [Grid.AddSink].
	Sinks map[string]SinkKind
	// Units names the processing units that the program is going to deploy. The member may
	// lead before it has them; calls then wait, where they would fail with ErrUnknownHandler.
	Units []string
	// Alarms say when a sink, the member's own store among them, is worth a line in
	// the log and an alarm in its status; zero fields mean their defaults.
	Alarms datapump.AlarmLimits
	// Logger gets one line for each change of state; nil discards them.
	Logger *slog.Logger
	// OnFatal is called, once, when a disk fails in a way that the member cannot
	// go on from: nothing is acknowledged any more. It should end the process, and
	// must not call the Grid. Nil panics.
	OnFatal func(error)
	// Tune changes settings of the member that have no field here, just before
	// it starts: for simulations, such as gridtest, and for measurements.
	Tune func(*cluster.NodeConfig)
}
