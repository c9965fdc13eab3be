package grid

import (
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/internal/assembly"
)

// SinkKind is a type of external sink that a member's program supports: see Config.Sinks. Its Open
// returns a datapump.Sink for the given [SinkSettings]. EveryChange disables the coalescing of
// changes to the same entry. See [assembly.SinkKind] for details.
type SinkKind = assembly.SinkKind

// SinkSettings are the arguments with which a SinkKind opens a sink: the sink's Name, Spaces and
// Config, and callbacks into the member. [assembly.SinkSettings] lists all fields.
type SinkSettings = assembly.SinkSettings

// DeadLetterID identifies a dead letter of a sink by Partition and Seq.
type DeadLetterID = assembly.DeadLetterID

// DeadLetter is a change that a sink has permanently rejected, or that is Parked behind such a
// change. It has the change's Space, Key, Op and Value, the Reason, and the time At which it was
// rejected.
type DeadLetter = assembly.DeadLetter

// PumpStatus is the progress of a member's store, as reported by Inspect("pump").
type PumpStatus = assembly.PumpStatus

// SinkStatus is the state of one sink on one member, as reported by Inspect("sinks").
type SinkStatus = assembly.SinkStatus

// SinkPartitionStatus is a sink's progress in one partition.
type SinkPartitionStatus = assembly.SinkPartitionStatus

// ErrForeignStore is returned when a member's store belongs to a different cluster than the member.
// The store has not been modified.
var ErrForeignStore = assembly.ErrForeignStore

// DecodeAccount decodes a store's description of the grid that it belongs to. The description does
// not include the progress of the partitions.
func DecodeAccount(b []byte) (cluster.StoredGrid, error) { return assembly.DecodeAccount(b) }
