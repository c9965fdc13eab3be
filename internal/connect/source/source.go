// Package source is the interface between the grid and a database that a reader takes rows from.
//
// A [Kind] opens a [Source], which checks tables, scans them in a [Snapshot], follows their changes
// and looks up keys. A source knows nothing of partitions, and keeps no progress of its own: the
// grid stores positions, retries, and decides when to load again. Drivers live in the packages below
// reader, and internal/server/sinkkinds registers them.
package source

import (
	"context"
	"encoding/hex"
	"errors"
	"log/slog"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/counter"
)

// ErrPositionLost means that the source can no longer deliver every change after a position: its
// replication slot is gone, for example, or the server is another one. The grid loads again, and
// shows the error as the reason, so wrap it with one.
var ErrPositionLost = errors.New("the database no longer has the changes after the reader's position")

// ErrTablesChanged means that a table has been altered. The grid calls Migrate and follows again at
// once, and does not show it as a failure.
var ErrTablesChanged = errors.New("a table has been altered")

// StateSpace is the space in which the grid keeps the positions and dead letters of readers.
const StateSpace = "spacegrid.readers"

// MaxStateBytes limits Snapshot.State.
const MaxStateBytes = 512 << 10

// Kind is a kind of source that a member's program knows.
type Kind struct {
	// Tables parses a reader's settings, without I/O. Other calls name a table by its index here.
	Tables func(config string) ([]Table, error)
	// Open returns a source. It resolves secrets, but does not connect.
	Open func(Settings) (Source, error)
	// WriteBack returns the kind and the settings of the sink that writes the tables with
	// OwnerGrid, without I/O. It is called only if there are such tables.
	WriteBack func(config string) (sinkKind, sinkConfig string, err error)
}

// Settings are what a source is opened with.
type Settings struct {
	// Cluster and Name identify the reader. What a source creates in the database is named after
	// them, so that a grid that starts without its data finds and replaces it.
	Cluster, Name string
	Config        string
	// Previous holds the stored settings of a reader that is to be altered. Check then also refuses
	// what cannot change.
	Previous string
	Logger   *slog.Logger
}

// Digest identifies a reader's settings as they were given, before a source resolved them.
func Digest(config string) string { return hex.EncodeToString(space.Fingerprint([]byte(config))) }

// Owner says which side may change the rows of a table.
type Owner string

// The owners of a table.
const (
	OwnerDatabase Owner = "database" // loaded and then followed; the grid refuses writes
	OwnerGrid     Owner = "grid"     // loaded once and then written behind
	// OwnerShared is a setting only. Such a Table has OwnerGrid, Follow and Shared.
	OwnerShared Owner = "shared"
)

// Table is the part of a table's settings that the grid acts on.
type Table struct {
	Name  string // in the database, for messages
	Space string
	Owner Owner
	// Routing names the key column whose value is the {tag} of each key, if there is one.
	Routing string
	// OnMiss loads a row when its key is first used, instead of all rows at the start.
	OnMiss bool
	// Lease is how long a row that was loaded on a miss stays in memory. 0 is forever.
	Lease time.Duration
	// NewRowsOnly loads no row at all. KeepFor is how long a stored entry then stays after its last write. 0 is forever.
	NewRowsOnly bool
	KeepFor     time.Duration
	// LocalReads lets transactions read a table with OwnerDatabase from the view of their process.
	LocalReads bool
	// Where is the condition on its rows, if there is one.
	Where string
	// Omits says that the settings name columns which are left out.
	Omits bool
	// Follow says of a table with OwnerGrid that its entries get what other writers do to their rows.
	Follow bool
	// Shared says that the sink rejects the transactions that conflict with those writers.
	Shared bool
	// Counters are the columns of a shared table to which both sides add.
	Counters counter.Set
	// Constraints says that the space checks the table's constraints. See Constrainer.
	Constraints bool
	// Wait says that writes wait for the database if only that checks a constraint about them, unless Accept names it.
	Wait   bool
	Accept []string
}

// Scanned reports whether a load goes through the table's rows, so that each is meant to have an entry.
func (t *Table) Scanned() bool { return !t.OnMiss && !t.NewRowsOnly }

// Description is what Check has found out about a table.
type Description struct {
	// Key, Fields and Indexes define the space, if the grid has to create it.
	Key     string
	Fields  []space.Field
	Indexes []space.Index
	// KeyColumns are those that spell a key after its {tag}, even if Key is empty.
	KeyColumns []string
	// UUIDs names the fields that hold UUIDs, as strings.
	UUIDs []string
	// Rows and Bytes estimate what a scan returns: the rows, and the sum of their keys and values.
	Rows, Bytes int64
	// Limits are what the space enforces. See Limiter.
	Limits space.Limits
	// Constraints are what the space checks, and Checkable names those that it could if the table had the setting.
	Constraints TableConstraints
	Checkable   []string
	// Notes name what the database does to the table's rows by itself, such as triggers.
	Notes []string
}

// Layout is the columns that a table has now.
type Layout struct {
	Columns []Column // nil if the table cannot be read
	// Dropped has the numbers of the columns that were dropped from this table. One that is restored from a dump has none.
	Dropped []int
	// Fields declares the mapped columns, as in a Description.
	Fields []space.Field
	// Version changes whenever a column of a followed table is altered, even if its name and its type stay.
	Version string
	// Warnings say what keeps the table, or one of its columns, from being mapped.
	Warnings []string
}

// Column is a column of a table.
type Column struct {
	Name   string
	Number int  // stays the same when the column is renamed
	Mapped bool // entries have it as a field
}

// Migration says how following continues after tables or settings have changed.
type Migration struct {
	// Stale reports for each table whether its entries may differ from its rows in ways that the log does
	// not show. The grid then reads it by Page, while it follows.
	Stale []bool
	// Moved reports which stale tables with Follow have another where. It may be nil.
	Moved []bool
	// Begun replaces the state before following, and Done replaces that once the stale tables have been read.
	Begun, Done []byte
}

// Pair is the values of an entry and of its row.
type Pair struct {
	Entry, Row []byte
	// Whole also compares the columns that the database computes, and those outside the key that the entry lacks.
	Whole bool
}

// Differences is the result of comparing pairs.
type Differences struct {
	// Fields names, for each pair, the entry's fields that differ from their columns.
	Fields [][]string
	// Skipped names the columns that differ in some pair, but that the database computes.
	Skipped []string
}

// Position is a place in the database's log, in bytes. Later places are greater. 0 is none.
type Position uint64

// Row is a row as an entry.
type Row struct {
	Key   []byte
	Value []byte // a canonical msgpack map
	// Err says why the row has no value. The grid makes it a dead letter, as it does with a row
	// whose key or value is too large, so a source need not check sizes.
	Err error
}

// Op says what an Event does.
type Op uint8

// The operations of an event. A changed key is a Delete followed by a Put.
const (
	// Put inserts or replaces a row.
	Put Op = iota + 1
	// Delete removes the row with Row.Key, which need not exist.
	Delete
	// Truncate removes all rows of the table.
	Truncate
	// Commit ends a transaction, and says that every change up to At has been delivered. It also
	// comes alone, when the log has advanced without a change to a followed table.
	Commit
)

// Event is one step of the database's log.
type Event struct {
	Op    Op
	Table int
	Row
	// At is the same for all events of a transaction before its Commit, and is greater than the At of
	// every earlier Commit. The At of its own Commit is at least as great.
	At Position
}

// Log describes the database's log.
type Log struct {
	Head     Position // the end of what is committed; a running Follow reaches it with a Commit
	Retained int64    // bytes that the database keeps for this reader
}

// AsyncCommitter is a Source whose clients can see a commit before the Head of its Log covers it.
type AsyncCommitter interface {
	// VisibleHead returns a position that covers all commits so far, and that Head soon reaches. It may write to the log.
	VisibleHead(ctx context.Context) (Position, error)
}

// Source is the database of one reader. Its methods may be called concurrently, and block until they
// are done or ctx ends. After an error they may be called again, and reconnect. Errors are shown to
// operators as they are, so they name the table and say what to do.
type Source interface {
	// Check reports everything that would keep the reader from working, and creates nothing. It
	// returns a description of each table, and the settings with their defaults resolved against the
	// database. Those are what the grid stores.
	Check(ctx context.Context) (config string, tables []Description, err error)
	// Snapshot opens a consistent view of all tables. With restart, it first creates what following
	// needs, replacing what an earlier call created, so that Follow can start at the snapshot's
	// position. Without restart it changes nothing in the database.
	Snapshot(ctx context.Context, restart bool) (Snapshot, error)
	Migrator
	// Compare compares entries of a table with OwnerGrid with their rows, by the types of the columns.
	// Columns that an entry lacks are compared only in a Pair with Whole.
	Compare(ctx context.Context, table int, pairs []Pair) (Differences, error)
	// Follow calls fn for the transactions after from, in commit order, for the tables with
	// OwnerDatabase or Follow, including those that load on a miss. Of the latter it delivers only keys, which queries
	// then see changed, and leaves out the rows that the reader's sink has written itself. It returns when ctx ends or something
	// fails, with ErrPositionLost if it would have to skip changes. The event is valid only during
	// the call. fn may block for long; the source keeps its connection alive meanwhile.
	//
	// state is the State of the snapshot that was loaded, or Migration.Begun. Follow fails with
	// ErrTablesChanged when the tables differ from it. After any other error the grid shows it,
	// and calls Follow again with backoff. The reader as a whole waits meanwhile.
	//
	// The source calls confirmed about once a second, from any goroutine, and lets the database
	// discard its log up to that position and no further. 0 confirms nothing.
	Follow(ctx context.Context, from Position, state []byte, confirmed func() Position, fn func(*Event) error) error
	// Lookup returns the current rows with the given keys, in any order, by one query. It leaves out
	// keys without a row, including those that cannot be a key of the table. The rows are the caller's.
	Lookup(ctx context.Context, table int, keys [][]byte) ([]Row, error)
	// Log is called only if a table has OwnerDatabase or Follow.
	Log(ctx context.Context) (Log, error)
	// Remove drops what Snapshot has created, ending a Follow that still uses it. It succeeds if
	// there is nothing to drop.
	Remove(ctx context.Context) error
	// Close releases the connections.
	Close() error
}

// Migrator is the part of a Source that follows changes to the columns of its tables.
type Migrator interface {
	// Layouts returns the layout of each table. It is called about once a second.
	Layouts(ctx context.Context) ([]Layout, error)
	// Migrate compares the followed tables and their settings with the state that Follow was last given.
	// The tables marked in stale count as stale in any case. It fails as Follow does.
	Migrate(ctx context.Context, state []byte, stale []bool) (Migration, error)
	// Page returns the current rows of a stale table that come after a cursor, and the next cursor. The
	// cursor is nil at both ends. The rows are the caller's, and are at least as new as every event
	// that Follow has delivered before the call. It holds no lock between calls, and may fail with
	// ErrTablesChanged. The first page may wait for the database's open transactions.
	// A table that is not Scanned has one empty page, after which the same holds for Lookup.
	Page(ctx context.Context, table int, after [][]byte) (rows []Row, next [][]byte, err error)
}

// Snapshot is a consistent view of a source's tables. The grid loads from it, and verifies against
// it. One goroutine uses it at a time.
type Snapshot interface {
	// Position is where Follow continues. It is 0 for a snapshot that was opened without restart.
	Position() Position
	// State is what Follow needs to know of this snapshot, at most MaxStateBytes. The grid stores it.
	State() []byte
	// Scan calls fn for every row of a table, in any order and in constant memory. The row is valid
	// only during the call. Scan stops at the first error.
	Scan(ctx context.Context, table int, fn func(*Row) error) error
	// Close ends the snapshot.
	Close() error
}
