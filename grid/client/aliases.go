package client

import (
	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/handle"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/internal/typed"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/gocodec"
	"github.com/spacegrid/spacegrid/internal/network/access"
)

// Types that are the same in package grid, which documents them.
type (
	Entry       = typed.Entry
	Version     = typed.Version
	RoutedKey   = typed.RoutedKey
	Keys        = typed.Keys
	Original    = gocodec.Original
	Filter      = typed.Filter
	Template    = typed.Template
	Condition   = typed.Condition
	WriteOption = typed.WriteOption
	ChangePart  = typed.ChangePart
	Mutation    = typed.Mutation
	Number      = typed.Number
	UnfitError  = typed.UnfitError

	Addition[N Number] = typed.Addition[N]
	// DecimalAddition is the mutation that [AddDecimal] returns.
	DecimalAddition = typed.DecimalAddition
	Page[T any]     = typed.Page[T]
	Changed[T any]  = typed.Changed[T]

	Login        = handle.Login
	SpaceOptions = handle.SpaceOptions
	QueryOptions = handle.QueryOptions
	WatchOptions = handle.WatchOptions
	Watcher      = handle.Watcher
	Cursor       = handle.Cursor
	Event        = handle.Event
	EventKind    = handle.EventKind

	HandlerError = rpc.HandlerError
)

// Forever is a lease that never expires, or a wait that lasts until the context ends.
const Forever = space.Forever

// The kinds of events, as in package grid.
const (
	Snapshot    = handle.Snapshot
	SnapshotEnd = handle.SnapshotEnd
	Written     = handle.Written
	Updated     = handle.Updated
	Removed     = handle.Removed
	Matched     = handle.Matched
	Unmatched   = handle.Unmatched
	Claimed     = handle.Claimed
	Released    = handle.Released
	Reset       = handle.Reset
	Mark        = handle.Mark
)

// ConstraintError names the constraint that a write would have broken. Get it with errors.As.
type ConstraintError = space.ConstraintError

// Errors to test for with errors.Is. They are the values of package grid.
var (
	ErrNotFound    = space.ErrNotFound    // no such entry, or no match
	ErrExists      = space.ErrExists      // an insert found that the key exists
	ErrConflict    = space.ErrConflict    // the entry has another version
	ErrUnmet       = space.ErrUnmet       // the condition of a change does not hold
	ErrRange       = space.ErrRange       // a number would leave its range, or an array has no such element
	ErrWrongKind   = space.ErrWrongKind   // the entry's value is not of the requested kind
	ErrInvalid     = space.ErrInvalid     // the request is malformed
	ErrTooLarge    = space.ErrTooLarge    // a key, value or request exceeds its limit
	ErrNoSpace     = space.ErrNoSpace     // no space of that name
	ErrScanRefused = space.ErrScanRefused // no index applies to the filter, and the scan would be too large
	ErrClaimed     = space.ErrClaimed     // a worker has claimed the entry
	ErrLocked      = space.ErrLocked      // a transaction is committing the entry

	ErrReadOnly = handle.ErrReadOnly // a database owns the entries
	ErrLoading  = handle.ErrLoading  // a reader is still loading them; retry later

	ErrDuplicate  = space.ErrDuplicate  // another entry has the unique value
	ErrForeignKey = space.ErrForeignKey // the entry refers to none, or others still refer to it
	ErrCheck      = space.ErrCheck      // a value is null, too long, no label of its enum, or fails a condition

	ErrSpaceConflict  = control.ErrSpaceConflict // the space exists with another definition
	ErrUnknownHandler = rpc.ErrUnknownHandler    // no unit of that name has such a handler
	ErrLineFull       = rpc.ErrLineFull          // too many calls are queued for the key; retry later
	ErrOverloaded     = rpc.ErrOverloaded        // a member has refused the request without effect; retry in a second
	ErrHeldBack       = rpc.ErrHeldBack          // a required sink is too far behind; the write had no effect
	ErrUnavailable    = rpc.ErrUnavailable       // no member served the request in time; it had no effect
	ErrIndeterminate  = rpc.ErrIndeterminate     // the request may or may not have taken effect
	ErrClosed         = rpc.ErrRouterClosed      // the Grid was closed, or its cluster was replaced
	ErrPartial        = handle.ErrPartial        // a change by filter succeeded in some partitions only

	// ErrServiceInterrupted means that a transient error has ended a service that is not idempotent. The call may
	// succeed after a pause, but what the service did before is not undone.
	ErrServiceInterrupted = handle.ErrServiceInterrupted

	ErrLogin  = access.ErrLogin  // the user, password or token is missing, wrong or not valid any more
	ErrDenied = access.ErrDenied // none of the user's rules allows the request
)
