package grid

import (
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/internal/assembly"
)

// SinkKind is a kind of external sink that a member's program knows: see Config.Sinks. Its
// Open returns a datapump.Sink for [SinkSettings]; EveryChange keeps changes of one entry from
// being folded. [assembly.SinkKind] has the details.
type SinkKind = assembly.SinkKind

// SinkSettings are what a SinkKind gets to open a sink with: the sink's Name, Spaces and
// Config, and what it may ask of the member. [assembly.SinkSettings] lists all fields.
type SinkSettings = assembly.SinkSettings

// DeadLetterID names a dead letter of a sink, by Partition and Seq.
type DeadLetterID = assembly.DeadLetterID

// DeadLetter is a change that a sink has refused for good, or that is Parked behind one: its
// Space, Key, Op and Value, the Reason, and the time At which it was refused.
type DeadLetter = assembly.DeadLetter

// PumpStatus is how far a member's store is, as Inspect("pump") tells.
type PumpStatus = assembly.PumpStatus

// SinkStatus is how one sink is fed from one member, as Inspect("sinks") tells.
type SinkStatus = assembly.SinkStatus

// SinkPartitionStatus is how far a sink is with one partition.
type SinkPartitionStatus = assembly.SinkPartitionStatus

// ErrForeignStore is returned when a member's store belongs to another cluster
// than the one the member is in. Nothing in it has been changed.
var ErrForeignStore = assembly.ErrForeignStore

// DecodeAccount reads what a member's store says of the grid that it belongs to. How
// far its partitions have come is not part of it.
func DecodeAccount(b []byte) (cluster.StoredGrid, error) { return assembly.DecodeAccount(b) }
