package grid

import (
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/internal/assembly"
	"github.com/spacegrid/spacegrid/grid/internal/handle"
	"github.com/spacegrid/spacegrid/grid/internal/typed"
	"github.com/spacegrid/spacegrid/internal/entry/gocodec"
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

// The types below are shared with package client. The declarations that they refer to document their
// fields and methods.

// Entry is an untyped entry, with its Key, Value, Kind, Version, Lease and Deadline. Its method Field
// returns one field. You may modify the slices of an entry that you have read without affecting the grid.
// Do not modify those of an entry that you are writing until the write returns. See [typed.Entry].
type Entry = typed.Entry

// RoutedKey is the key of an entry in a space with a routing field: RoutedKey{Routing: "ann", Key: 17}.
// Entries whose routing values have the same text share a partition. Both fields must have types that
// [Key] accepts. The stored key is "{Routing}Key", or just Key if that already contains a {tag}.
type RoutedKey = typed.RoutedKey

// Keys is a key of several fields: their values in the order of the struct, as in Keys{1, 20, 3}. It is stored as their
// texts, separated by colons; a backslash escapes a colon or a backslash. A [Space] converts each value to its field's type.
type Keys = typed.Keys

// Original is an exported field of a struct that remembers the entry which a [Space] has read it from. Any write of the
// struct then keeps what the program has not changed: nulls, exact digits, and the fields that the struct lacks. It is not stored.
//
// With it, a float field has NaN, and a read does not fail for a special value of a column that the field cannot hold, such as
// a numeric NaN or an array of other dimensions. That field is zero. Unfit names it, Field decodes any stored field into another
// type, and a write that has changed it fails with ErrInvalid unless you have called Replace.
type Original = gocodec.Original

// Filter selects entries. It is a [Template], a condition from [Where], or both combined with the
// condition's method And. A nil Filter matches all entries.
type Filter = typed.Filter

// Template is a query by example, a map[string]any: it matches the entries that have all of its fields
// with equal values. Other fields may have any value. Fields are compared as stored, so a Go zero value is
// not a wildcard.
type Template = typed.Template

// Condition is a predicate on an entry, from [Where] or [If]. It serves as a filter in searches and as a
// precondition in changes. Its method And adds a [Template].
type Condition = typed.Condition

// WriteOption modifies a write.
type WriteOption = typed.WriteOption

// ChangePart is one argument of a change: a mutation ([Set], [Add], [Push], …), or a condition or
// option ([If], [IfVersion], [OrCreate], [WithLease], [AllowScan]). If a part is built from a value
// that cannot be stored, the call that uses it returns the error.
type ChangePart = typed.ChangePart

// Mutation changes one value inside an entry. A path addresses the value: it consists of field
// names and zero-based array indexes, separated by dots.
//
//	"stock"        the field stock
//	"owner.name"   the field name of the map in the field owner
//	"log.0.text"   the field text of the first element of the array log
//	`"a.b".c`      the field c of the map in the field named a.b
//
// Missing maps are created when a value is put into them. A missing array element fails with
// [ErrRange]; use [Push] to add one. A path through any other type fails with [ErrWrongKind].
//
// A [Space] encodes a value in the same way as the corresponding struct field. Without a Space,
// values may be those that [FieldsOf] accepts, or structs, which are encoded as by [Marshal].
type Mutation = typed.Mutation

// Number is the set of types that [Add] accepts: integers and floats.
type Number = typed.Number

// Addition is the mutation that [Add] returns. Its methods Min and Max make it fail with [ErrRange],
// without effect, if the sum would be below or above a bound.
type Addition[N Number] = typed.Addition[N]

// DecimalAddition is the mutation that [AddDecimal] returns. It has the methods Min and Max of an [Addition].
type DecimalAddition = typed.DecimalAddition

// Changed is the result of a change: the entry's new Value and Version. Fields counts the fields and
// elements that were added or removed.
type Changed[T any] = typed.Changed[T]

// UnfitError is returned when an entry was claimed, taken or changed through a [Space], but does
// not decode into that Space's Go type. It embeds the [Entry] as stored, and gives the Reason.
//
//   - After a claim, the entry is released as a failed attempt, so it eventually moves to the
//     dead-letter space, if there is one.
//   - After a take, the entry is removed, and this error holds the only copy.
//   - After a change, the change has taken effect, and the error holds the resulting entry.
type UnfitError = typed.UnfitError

// Collision is an entry of the journal of an eventual space with values of type T. The journal of
// the space NAME is the ordinary space NAME-collisions. It keeps the newest 1,024 entries of each
// partition, up to 8 MiB. To merge by a rule of your own, claim its entries as jobs.
// See [typed.Collision] for its fields.
type Collision[T any] = typed.Collision[T]

// SpaceOptions are the settings of a space that struct tags cannot express: its default Lease and its
// MemoryLimit. See [handle.SpaceOptions].
type SpaceOptions = handle.SpaceOptions

// QueryOptions modify a query: Limit, AllowScan, Local (a replica, which may be stale), Archive (also the
// entries on disk), Consistent (all partitions at one moment), OrderBy (a field such as "price", or "-price"
// for descending) and After (the cursor of a [Page]). See [handle.QueryOptions].
type QueryOptions = handle.QueryOptions

// Login holds a client's credentials for a secured grid: either User and Password or a Token, and the
// CAFile that the members' certificates are checked against. See [handle.Login].
//
//	login := grid.Login{CAFile: "ca.crt", Token: os.Getenv("SPACEGRID_TOKEN")}
//	g, err := grid.DialWith(ctx, login.Dial, "10.0.0.1:7381")
type Login = handle.Login

// WatchOptions set where a watch starts (From, Now, Consistent) and what it reports (Template, Where,
// Claims). See [handle.WatchOptions].
type WatchOptions = handle.WatchOptions

// Watcher is a subscription to the changes of a space. Its method Events yields them, and Cursor returns
// the position to resume from. It is not safe for concurrent use, except where a method of
// [handle.Watcher] says so.
type Watcher = handle.Watcher

// Cursor is a watcher's position. It is opaque text that is valid on any member.
type Cursor = handle.Cursor

// Event is one notification from a watcher, with its Kind, its Entry and the entry Before. The events of a
// partition arrive in commit order, without gaps or duplicates. See [handle.Event] for all fields.
type Event = handle.Event

// EventKind is the type of an event.
type EventKind = handle.EventKind

// The kinds of events. [handle.EventKind] has the details.
const (
	Snapshot    = handle.Snapshot    // the entry existed when the watch began
	SnapshotEnd = handle.SnapshotEnd // every partition's snapshot is complete
	Written     = handle.Written
	Updated     = handle.Updated
	Removed     = handle.Removed
	Matched     = handle.Matched   // after an update, the entry matches the filter
	Unmatched   = handle.Unmatched // after an update, it no longer does
	Claimed     = handle.Claimed   // needs WatchOptions.Claims
	Released    = handle.Released  // likewise
	Reset       = handle.Reset     // discard what you have of the partition; a new snapshot follows
	Mark        = handle.Mark      // only the cursor has advanced
	Dropped     = handle.Dropped   // the space is gone from the partition; only in WatchSpaces

	// These need WatchOptions.Elements, and have Event.Element.

	SnapshotElement = handle.SnapshotElement // follows the Snapshot of its structure
	ElementPut      = handle.ElementPut
	ElementRemoved  = handle.ElementRemoved
	ElementsRemoved = handle.ElementsRemoved // a range of a list or stream
)

// EventElement is the element of a structure that an event is about. See [handle.EventElement] for each kind.
type EventElement = handle.EventElement
