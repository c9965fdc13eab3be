package datapump

import (
	"errors"
	"fmt"

	"github.com/spacegrid/spacegrid/grid/space"
)

var (
	// ErrFenced is returned by sinks when a higher epoch has fenced: another
	// leader feeds the sink now.
	ErrFenced = errors.New("datapump: a newer leader feeds this sink (stop feeding it, or fence again with a higher epoch)")
	// ErrNoResync is the trouble of a partition whose sink needs a resync and
	// cannot do one.
	ErrNoResync = errors.New("datapump: the sink lacks changes that are no longer kept, and cannot be resynced (define it again)")
	// ErrClosed is returned by calls on a closed Pump.
	ErrClosed = errors.New("datapump: closed")
	// ErrRemoved is returned by Flush when a partition is removed before its
	// changes are durable.
	ErrRemoved = errors.New("datapump: the partition was removed before its changes were durable")
	// ErrUnknownSpace is why the changes of a space wait: its name decides what becomes
	// of them, and this member has not heard of the space yet.
	ErrUnknownSpace = errors.New("datapump: this member does not know the space yet (it will be retried)")
	// ErrNewSpace is returned by sinks, inside a *PartitionError, for a change of a space
	// that was kept from them until now: what the space had before is still missing, and
	// the partition is resynced.
	ErrNewSpace = errors.New("datapump: the sink has not had this space until now (the partition is resynced)")
	// ErrDroppedSpace says that a space was dropped, and its name with it.
	ErrDroppedSpace = errors.New("datapump: the space was dropped")
)

// ForeignError is returned by sinks that hold another history of a partition
// than the one that feeds them.
type ForeignError struct {
	Partition space.PartitionID
	Stored    space.Position // what the sink holds; zero if nothing
	Offered   space.History
}

// Error says which histories met and what to do.
func (e *ForeignError) Error() string {
	if e.Stored.History.IsZero() {
		return fmt.Sprintf("datapump: the sink holds nothing of partition %d, whose history %s began elsewhere (resync it)", e.Partition, e.Offered)
	}
	return fmt.Sprintf("datapump: the sink holds history %s of partition %d up to %d, not %s (nothing is deleted; to keep what it holds, load that with spacegrid store load or sink load; then resync the sink to replace it by what the grid has)",
		e.Stored.History, e.Partition, e.Stored.Seq, e.Offered)
}

// OutdatedError is returned by sinks whose rows of a partition were written under other
// settings than the present ones. It wraps a *ForeignError that holds nothing: the
// partition is then replaced from an image, which is all that is needed.
type OutdatedError struct {
	Partition space.PartitionID
	Offered   space.History
}

// Error says why the partition is replaced.
func (e *OutdatedError) Error() string {
	return fmt.Sprintf("datapump: the rows of partition %d were written under other settings, or into tables that are gone (it is being resynced from a snapshot)", e.Partition)
}

// Unwrap returns what the pump acts upon.
func (e *OutdatedError) Unwrap() error {
	return &ForeignError{Partition: e.Partition, Offered: e.Offered}
}

// GapError is returned by sinks when changes are missing before a section.
type GapError struct {
	Partition space.PartitionID
	Has       space.Seq // the sink's watermark
	After     space.Seq // where the section began
}

// Error says what is missing.
func (e *GapError) Error() string {
	return fmt.Sprintf("datapump: the sink has partition %d up to %d and was offered what follows %d (fence again)", e.Partition, e.Has, e.After)
}

// PartitionError says that a failure of Apply concerns one partition: the others
// of the batch may be tried again without it.
type PartitionError struct {
	Partition space.PartitionID
	Err       error
}

// Error names the partition.
func (e *PartitionError) Error() string { return fmt.Sprintf("partition %d: %v", e.Partition, e.Err) }

// Unwrap gives access to the cause.
func (e *PartitionError) Unwrap() error { return e.Err }
