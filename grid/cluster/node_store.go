package cluster

import (
	"context"
	"io"

	"github.com/spacegrid/spacegrid/grid/space"
)

// Store persists a member's partitions, so that a cluster that has lost its logs can restart. Every
// replica feeds the store of its own member. The methods may be called concurrently.
type Store interface {
	StoreReader
	// Stored describes the store's contents. It is called at startup.
	Stored(ctx context.Context) (StoredGrid, error)
	// Bind records the metadata that all partitions share. It is called before the first Attach,
	// and whenever the metadata changes. The per-partition positions in grid.Partitions are
	// ignored.
	Bind(ctx context.Context, grid StoredGrid) error
	// Attach starts feeding the store from a partition that this member hosts, and Detach stops it.
	Attach(p space.PartitionID, src StoreSource) error
	Detach(p space.PartitionID)
	// Notify signals that the partition has new changes. It must not block.
	Notify(p space.PartitionID)
	// Watermarks returns the last durable change of every attached partition.
	Watermarks() map[space.PartitionID]space.Seq
	// Flush blocks until everything applied before the call is durable.
	Flush(ctx context.Context) error
	// Leave records the transactions that are unfinished when the member stops, replacing those of
	// any earlier call, and blocks until they are durable. Load and Export include them in a
	// partition's state as long as the store has no later change for it. No commands are applied
	// once Leave is called. A partition that the store has not caught up with is skipped.
	Leave(ctx context.Context, all []Unfinished) error
}

// StoreReader rebuilds partitions from a store.
type StoreReader interface {
	// Load reads a partition and starts a new history for it, with an epoch above both the store's
	// and the one in b. It fails with ErrStoreMoved if the store has nothing for the partition.
	Load(ctx context.Context, p space.PartitionID, b space.Beginning) (*space.Partition, error)
	// Export writes a partition in the format that Import reads on another member.
	Export(ctx context.Context, p space.PartitionID, w io.Writer) error
	// Import reads another member's Export and starts a new history, as Load does. It does not
	// modify the store.
	Import(ctx context.Context, r io.Reader, b space.Beginning) (*space.Partition, error)
}

// Unfinished holds a partition's in-progress transactions, which its changes do not reflect.
type Unfinished struct {
	Partition    space.PartitionID
	At           space.Position // the partition's last change
	Index        uint64         // the last applied entry of the group's log, counted from 1
	Clock        space.Time     // the partition's clock
	Transactions []byte         // for space.Loader.Resume
}

// StoreInspector is a Store that reports its status.
type StoreInspector interface {
	// Inspect returns a summary that encodes as JSON. It does not block.
	Inspect() any
}

// StoreSource is the interface through which a store reads a partition.
type StoreSource interface {
	// Describe returns the partition's identity and its last change. It does not
	// block.
	Describe() StoreDescription
	// Read appends changes as space.Changelog.Read does.
	Read(dst []space.Change, after space.Seq, maxBytes int) ([]space.Change, error)
	// Cut returns a snapshot of the partition and its clock. It waits for the apply goroutine.
	Cut(ctx context.Context) (*space.Image, space.Time, error)
	// Stored calls fn for every entry in a store of the partition that has reached at least the
	// change at. It supplies the entries that a snapshot marks as archived. It stops at the first
	// error, and fails with ErrUnavailable if no store can be read.
	Stored(ctx context.Context, at space.Seq, fn func(space.ID, *space.Entry) error) error
}

// StoreDescription is a summary of a StoreSource.
type StoreDescription struct {
	History space.History
	Origin  space.Position
	Epoch   space.Epoch
	Last    space.Seq
	Kept    uint64 // the number of changes available to Read
	// ChangeBytes is the mean size of the retained changes, or 0 if there are none.
	ChangeBytes uint64
}
