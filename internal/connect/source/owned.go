package source

import (
	"context"
	"errors"

	"github.com/spacegrid/spacegrid/grid/space"
)

// This file has what a Source may offer in addition, for tables with OwnerGrid.

// ErrNoIDs means that a table cannot give ids until somebody changes the database. Wrap it with the reason,
// which clients get to see.
var ErrNoIDs = errors.New("no id can be drawn")

// NoSequenceError is the ErrNoIDs of a table whose key has no sequence.
type NoSequenceError struct{ Table string }

func (e *NoSequenceError) Error() string {
	return ErrNoIDs.Error() + ": " + e.Table + " has no sequence for its key; give the entry a key"
}

// Unwrap returns ErrNoIDs.
func (e *NoSequenceError) Unwrap() error { return ErrNoIDs }

// Limiter is a Source that knows what the columns of its tables can hold.
type Limiter interface {
	// Limits returns the current limits of a table, as Check has them in its Description. It is polled, so it
	// is cheap while the table has not changed.
	Limits(ctx context.Context, table int) (space.Limits, error)
}

// ErrParked is the Err of a row whose last write waits behind a dead letter of another key.
var ErrParked = errors.New("its last write waits behind a dead letter")

// ParkedFinder is a Source whose sink holds whole transactions.
type ParkedFinder interface {
	// Parked returns those keys of a space whose changes the sink holds although it has refused none of them.
	Parked(ctx context.Context, sink string, id space.ID, keys [][]byte) ([][]byte, error)
}

// Sequencer is a Source whose tables may take their keys from a sequence.
type Sequencer interface {
	// NextIDs draws n values from the sequence of a table's key. The database never gives them out again, even
	// after a crash. Values that rows have are left out, and if that is all of them, it fails with ErrNoIDs.
	NextIDs(ctx context.Context, table, n int) ([]int64, error)
}
