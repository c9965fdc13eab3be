package grid

import (
	"errors"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/internal/handle"
	"github.com/spacegrid/spacegrid/grid/space"
)

// Errors to test for with errors.Is. A rejected operation returns a *space.Error; these variables
// are aliases of the ones in package space.
var (
	ErrNotFound    = space.ErrNotFound    // no such entry, or no match
	ErrExists      = space.ErrExists      // an insert found that the key exists
	ErrConflict    = space.ErrConflict    // the entry has another version, or a transaction's reads are stale
	ErrWrongKind   = space.ErrWrongKind   // the entry's value is not of the requested kind
	ErrInvalid     = space.ErrInvalid     // the request is malformed
	ErrTooLarge    = space.ErrTooLarge    // a key, value or request exceeds its limit
	ErrNoSpace     = space.ErrNoSpace     // no space of that name
	ErrScanRefused = space.ErrScanRefused // no index applies to the filter, and the scan would be too large
	ErrRange       = space.ErrRange       // a number would leave its range, or an array has no such element
	ErrUnmet       = space.ErrUnmet       // the condition of a change does not hold

	// ErrUnavailable means that no member could serve the request in time. It had no effect.
	ErrUnavailable = cluster.ErrUnavailable
	// ErrIndeterminate means that the request may or may not have taken effect.
	ErrIndeterminate = cluster.ErrIndeterminate
	// ErrLineFull means that a per-key queue is full: 16,384 handler calls, or transactions of one
	// handle, are already waiting for the same entry. The call had no effect; retry it later. It also
	// matches ErrUnavailable.
	ErrLineFull = cluster.ErrLineFull
	// ErrOverloaded means that a member has refused the request because of its load, or of a quota.
	// The request had no effect; retry it in a second. Such an error also matches ErrUnavailable.
	ErrOverloaded = cluster.ErrOverloaded
	// ErrUnknownHandler means that no unit of that name has such a handler.
	ErrUnknownHandler = cluster.ErrUnknownHandler
)

// Violations of constraints, for errors.Is. Nothing was written. Each also matches ErrInvalid, and errors.As finds a
// [*ConstraintError] in it. So it does in the error of a handler that has failed with one.
var (
	ErrDuplicate  = space.ErrDuplicate  // another entry has the unique value
	ErrForeignKey = space.ErrForeignKey // the entry refers to none, or others still refer to it
	ErrCheck      = space.ErrCheck      // a value is null, too long, no label of its enum, or fails a condition
)

// ConstraintError names the constraint that a write would have broken.
type ConstraintError = space.ConstraintError

// ErrCrossPartition means that an atomic batch, a part of a scatter, or a handler below level 18 has left its one partition.
var ErrCrossPartition = errors.New("grid: the keys of one atomic batch lie in several partitions (give them a common {tag}, or use Transact)")

// errUnformed is returned by calls that need the partition count before the member knows it.
var errUnformed = handle.ErrUnformed

// errNoGrid is returned by what is used with the nil that processingunit.Unit.Grid returns before the deployment.
var errNoGrid = &space.Error{
	Code: space.CodeInvalid, Detail: "the grid is nil, as that of a unit is until it is deployed",
	Hint: "nothing was done; declare what the unit uses with package processingunit, and use it in the unit's functions",
}

// ErrClosed is returned by operations on a Grid after Close, or after its grid has been replaced by an incompatible one.
// The latter also matches ErrUnavailable, but no retry succeeds: dial again.
var ErrClosed = cluster.ErrRouterClosed

// HandlerError is the error with which a handler rejected a request: see [Handler].
type HandlerError = cluster.HandlerError

// ErrServiceInterrupted means that a service which is not idempotent has returned a transient error of the grid,
// such as ErrUnavailable or ErrLoading. The call may succeed after a pause. What the service did before the error is
// not undone, so it is a *HandlerError and does not match ErrUnavailable.
var ErrServiceInterrupted = handle.ErrServiceInterrupted

// ErrPartial is returned, together with the changed entries, when a change by filter succeeded in
// some partitions and another one rejected it or was unreachable. Its text gives the reason. A
// scatter's [*PartialError] matches it too.
var ErrPartial = handle.ErrPartial
