package cluster

import (
	"context"
	"io"

	"github.com/spacegrid/spacegrid/grid/space"
)

// Store keeps the record of a member's partitions, so that a cluster that has
// lost its logs can start again. Every replica feeds its own store. The methods
// may be called concurrently.
type Store interface {
	StoreReader
	// Stored tells what the store holds. It is called at the start.
	Stored(ctx context.Context) (StoredGrid, error)
	// Bind records what every partition has in common, before the first Attach
	// and again whenever it changes. Its Partitions and Positions of partitions
	// are not looked at.
	Bind(ctx context.Context, grid StoredGrid) error
	// Attach begins to feed the store from a partition that this member holds, and
	// Detach ends it.
	Attach(p space.PartitionID, src StoreSource) error
	Detach(p space.PartitionID)
	// Notify says that the partition has new changes. It must not block.
	Notify(p space.PartitionID)
	// Watermarks returns the last durable change of every attached partition.
	Watermarks() map[space.PartitionID]space.Seq
	// Flush returns when everything applied before the call is durable.
	Flush(ctx context.Context) error
	// Leave records the transactions that are under way when the member stops, instead
	// of those that an earlier call recorded, and returns when they are durable. They
	// belong to the state of a partition that Load and Export give, for as long as the
	// store has no later change of it. Nothing is applied any more, and a store that
	// has not come to where a partition is leaves it out.
	Leave(ctx context.Context, all []Unfinished) error
}

// StoreReader makes partitions of what a store holds.
type StoreReader interface {
	// Load reads a partition and begins a history with it, whose epoch is above
	// the store's and the given one. It fails with ErrStoreMoved if the store has
	// nothing of the partition.
	Load(ctx context.Context, p space.PartitionID, b space.Beginning) (*space.Partition, error)
	// Export writes what Import on another member reads.
	Export(ctx context.Context, p space.PartitionID, w io.Writer) error
	// Import reads another member's Export and begins a history with it, as Load
	// does. The store itself is not changed.
	Import(ctx context.Context, r io.Reader, b space.Beginning) (*space.Partition, error)
}

// Unfinished is what is under way in a partition that its changes do not tell of.
type Unfinished struct {
	Partition    space.PartitionID
	At           space.Position // the partition's last change
	Index        uint64         // the last entry of the group's log that was applied, from 1
	Clock        space.Time     // the partition's own
	Transactions []byte         // for space.Loader.Resume
}

// StoreInspector is a Store that tells how it is.
type StoreInspector interface {
	// Inspect returns a summary that encodes as JSON. It does not block.
	Inspect() any
}

// StoredGrid is what a store knows of the grid that it belongs to. All of it is
// zero for a new store.
type StoredGrid struct {
	Cluster ClusterID
	// Version is that of the control state that this was true of last. It grows
	// over cold starts: of two stores' accounts the greater one is the newer.
	Version uint64
	Level   space.Level // of the cluster, when it was told last
	Owner   MemberID    // whose store it is
	// Members are those that the cluster had, by name, without the lost ones. A
	// cold start needs them all, or a majority of them if loss is accepted.
	Members []MemberID
	Count   int // partitions of the grid
	// Begun says that all of them have served: one that no store has is lost.
	Begun      bool
	Spaces     []space.Definition
	LastSpace  space.ID
	Sinks      []Sink
	Partitions []StoredPartition
	// Access is the users of a closed grid, as text to be kept as it is; empty: the grid is open.
	Access string
}

// StoredPartition is how far a store has come with one partition.
type StoredPartition struct {
	ID space.PartitionID
	// Position is the last change that the store holds, and Epoch that of its
	// leader. Within a history the greater Seq is the newer one of two stores; of
	// two histories the one that has the greater Epoch, because each begins above
	// what the stores of those before it have.
	Position space.Position
	Epoch    space.Epoch
	Clock    space.Time // the partition's own, at that change
	// Unfinished is the Index of what Leave recorded at Position; 0 if there is nothing.
	// Of two stores at one Position the greater one is the newer.
	Unfinished uint64
}

// StoreSource is a partition as its store reads it.
type StoreSource interface {
	// Describe returns the partition's identity and its last change. It does not
	// block.
	Describe() StoreDescription
	// Read appends changes as space.Changelog.Read does.
	Read(dst []space.Change, after space.Seq, maxBytes int) ([]space.Change, error)
	// Cut returns an image of the partition as it is now, and its clock. It waits
	// for the goroutine that applies.
	Cut(ctx context.Context) (*space.Image, space.Time, error)
	// Stored calls fn for every entry that a store of the partition has, which has come
	// at least to the change at: for entries that an image has in the archive. It ends
	// with the first error, and fails with ErrUnavailable if no store can be read.
	Stored(ctx context.Context, at space.Seq, fn func(space.ID, *space.Entry) error) error
}

// StoreDescription is a summary of a StoreSource.
type StoreDescription struct {
	History space.History
	Origin  space.Position
	Epoch   space.Epoch
	Last    space.Seq
	Kept    uint64 // how many changes there are to read
	// ChangeBytes is the mean size of the changes that are kept, 0 if there are none.
	ChangeBytes uint64
}
