package rpc

import (
	"context"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
	"github.com/spacegrid/spacegrid/internal/service/snapshot"
)

// Service is the interface that a member offers to the clients of its partitions: gateways and
// applications in its own process, other members, and remote clients. The member implements it
// directly, and [Remote] implements it over a connection. All methods are safe for concurrent use,
// and block until they have an answer or ctx ends.
//
// Errors say what is known about the outcome. After a [*NotLeaderError], [ErrUnavailable] or
// [ErrOverloaded] the request had no effect, and after [ErrIndeterminate] it may have had one.
//
//nolint:interfacebloat // one method for each question that crosses the wire
type Service interface {
	// State returns the control group's state as this member knows it.
	State(ctx context.Context) (*control.State, error)
	// AgreedState returns a control state that includes everything the control group had committed at
	// the time of the call, or fails with ErrUnavailable.
	AgreedState(ctx context.Context) (*control.State, error)
	// Hello is the handshake: it returns the history and clock of every partition of a group. Only
	// the group's leader answers.
	Hello(ctx context.Context, g control.GroupID) ([]Greeting, error)
	// Await returns when this member serves a group as its leader, or ctx has ended.
	Await(ctx context.Context, g control.GroupID) error
	// Submit proposes commands to partitions of one group, in order, and returns one outcome for
	// each. Only the group's leader accepts them. A blocking command never delays others: in a mixed
	// request, its outcome reports that it is waiting. A request with only blocking commands is held
	// open for a while as a long poll, and is answered as soon as one of them is satisfied.
	Submit(ctx context.Context, g control.GroupID, subs []Submission) []Outcome
	// Read looks up entries by key in partitions of one group. It answers as many leading gets as fit
	// into one answer, and at least one. The caller requests the rest again.
	Read(ctx context.Context, g control.GroupID, level Level, gets []Get) ([]Found, error)
	// Match finds entries of some partitions of one group by template and predicate.
	Match(ctx context.Context, g control.GroupID, level Level, q Match) (Matched, error)
	// Browse returns a page of a partition's entries, including archived ones.
	Browse(ctx context.Context, g control.GroupID, level Level, q Browse) (Browsed, error)
	// Aggregate aggregates the entries of some partitions of one group. It answers for as many
	// leading partitions as fit into one time slice, and at least one.
	Aggregate(ctx context.Context, g control.GroupID, level Level, q Aggregate) (Aggregated, error)
	// Explain returns the query plan of some partitions of one group, and its cost. Only the group's
	// leader answers.
	Explain(ctx context.Context, g control.GroupID, q Match) (Explained, error)
	// Invoke runs a unit's handler for a partition, on the group's leader.
	Invoke(ctx context.Context, g control.GroupID, call Invocation) ([]byte, error)
	// Follow streams the contents and then the changes of partitions that this member hosts, until
	// ctx ends or send fails, and returns that error. Any replica answers.
	Follow(ctx context.Context, req FollowRequest, send func(FollowItem) error) error
	// Control proposes a command to the control group. Any member forwards it.
	Control(ctx context.Context, c control.Command) (control.Reply, error)
	// HandOver makes one transfer of a group's leadership to another member. Only the group's leader
	// accepts it, and waits a limited time for a replica that is up to date.
	HandOver(ctx context.Context, g control.GroupID) error
	// Operate passes a request about sinks to the component that feeds them on this member.
	Operate(ctx context.Context, request []byte) ([]byte, error)
	// Inspect returns diagnostic information about this member, as JSON.
	Inspect(ctx context.Context, what string) ([]byte, error)
}

// OnFollower is a flag in the group ID of Invoke. It asks a replica to run the call even if it does not lead, from
// space.LevelOnePhase on. From space.LevelGroups on it asks that of any member, and in Hello it asks whether the member
// reaches the group's leader.
const OnFollower control.GroupID = 1 << 18

// Level is the consistency level of a read.
type Level uint8

// The levels of a read.
const (
	// Linearizable reads see every write that was acknowledged before they began. The leader confirms
	// its leadership with a quorum.
	Linearizable Level = 0
	// Local reads see what the member has applied, which may be stale.
	Local Level = 1
	// Tentative reads by key are answered by the leader without a quorum check, for a caller that validates
	// them at its commit. Earlier releases take them as Linearizable.
	Tentative Level = 2
	// Speculative reads are Tentative, except that a replica in the caller's process may answer them. Only a
	// router takes this level, and never sends it.
	Speculative Level = 3
)

// Greeting is the handshake data that a client needs before it sends commands to a partition.
type Greeting struct {
	Partition space.PartitionID
	History   space.History
	Clock     space.Time // now, on the partition's clock
}

// Submission is one encoded space.Command for one partition.
type Submission struct {
	Partition space.PartitionID
	Command   []byte
}

// Outcome is the result of a submission: an encoded space.Reply, or an error.
type Outcome struct {
	Reply []byte
	Err   error

	index uint64 // of the log entry, for traces
}

// Get names one entry.
type Get struct {
	Partition space.PartitionID
	Space     space.ID
	Key       []byte
	// Settled is for callers that will rely on the entry. While a prepared transaction is about to
	// change the entry, the leader answers space.CodeLocked.
	Settled bool
	// Observe asks the leader for Found.Observation, from space.LevelSnapshots on. Settled excludes it.
	Observe bool
	// Query, if not nil, is run on the entry's structure, from space.LevelStructures on. It excludes Settled and Observe.
	Query *structure.Query
	// Untouched keeps the read from counting as a use of the key. It must be false below space.LevelEviction.
	Untouched bool
}

// Found is the answer to a Get: Code is space.OK, space.CodeNotFound,
// space.CodeNoSpace or space.CodeLocked.
type Found struct {
	Code  space.Code
	Entry space.Entry
	// Observation is valid only if the Get asked for it, and not always then.
	Observation snapshot.Observation
	// Answer is that of the Get's Query, if the entry is a structure.
	Answer *structure.Answer
}

// Match searches partitions of one group in sequence for entries that match a template and a
// predicate. Within a partition, entries are returned by order number.
type Match struct {
	Space      space.ID
	Template   []byte // canonical msgpack map; nil matches every entry
	Predicate  []byte // binary form of a predicate.Predicate; nil matches every entry
	Partitions []space.PartitionID
	From       uint64 // lowest order number to return from the first partition
	Limit      int    // maximum entries; an answer may have fewer even if more exist
	AllowScan  bool
	// Whole makes a partition answer CodeArchived if some entries of the space may be archived, since
	// a Match does not search the archive.
	Whole bool
	// Sort, if set, replaces From and Limit. The answer has the entries of a space.Ranking over the
	// partitions that are Done. It must be nil below space.LevelStructures.
	Sort *space.Sort

	group groupMode // see TryGroupIndex; 0 for any other Match
}

// Matched is the answer to a Match. An entry's partition can be derived from its key.
type Matched struct {
	// Code is OK, or the error of the first partition after those that are Done.
	Code    space.Code
	Entries []space.Entry
	// Done is the number of partitions that were searched completely. Next is the lowest order number
	// not yet searched in the following partition.
	Done int
	Next uint64
	// Seqs has the last change that the search saw in each partition that it visited. If a partition
	// was searched several times, the value is from the first search.
	Seqs []space.Seq

	index int // one more than GroupMatches.Index, or 0
}

// Invocation is one call of a handler. It carries the identity of the command that commits the
// handler's transaction, so a retried call takes effect once and gets its first reply again.
type Invocation struct {
	Partition space.PartitionID
	Unit      string
	Handler   string
	Key       []byte
	Body      []byte // the encoded request
	History   space.History
	Session   space.SessionID
	Sequence  uint64
	Acked     uint64
	Deadline  space.Time
	// Repeat is set if an earlier attempt of this call may have arrived. The outcome, even a
	// rejection, is then decided only through the log.
	Repeat bool
	// ID is the request ID that the caller chose, passed to the Invoker. It is empty below level 3.
	ID string
	// Scatter, if not empty, makes the call a read-only request of a scatter, which has no key and no
	// identity. It is empty below level 9.
	Scatter []byte

	trace trace.SpanContext // of the caller; not valid below level 11
	// placed says that the caller spreads its calls over the members itself. It is false below level 20.
	placed bool
	// expiry is when the caller gives up, on this member's clock. It is zero unless the call shares its request and context with others.
	expiry time.Time
}

// Expired reports whether the caller of a call in a shared request has run out of time.
func Expired(call *Invocation, now time.Time) bool {
	return !call.expiry.IsZero() && now.After(call.expiry)
}

// UntilExpiry returns a context for one call, given that of its request.
func UntilExpiry(ctx context.Context, call *Invocation) (context.Context, context.CancelFunc) {
	if call.expiry.IsZero() {
		return ctx, func() {}
	}
	return context.WithDeadline(ctx, call.expiry)
}

// Place marks a call whose caller has chosen its member, if members at this level can parse the mark.
func Place(call *Invocation, level space.Level) { call.placed = level >= space.LevelGroups }

// Placed reports whether the caller has chosen the member of a call. A leader may pass other calls on.
func Placed(call *Invocation) bool { return call.placed }

// Refused is the Count that marks the last result of a reply as a handler's rejection instead of
// its response.
const Refused = 1

// FollowRequest asks for the content and the changes of a space, or of all
// spaces, in some partitions.
type FollowRequest struct {
	Space space.ID // 0: all spaces
	From  []FollowFrom
	// SkipArchive lists spaces whose archived entries the caller would discard, so that a
	// snapshot need not read them from disk. It must be empty below space.LevelAtomic.
	SkipArchive []space.ID
	// View makes the stream one for a view of Space. It must be nil below space.LevelOrigins.
	View *ViewOptions
	// Elements asks for the changes of elements too. A snapshot then has items with the elements of structures, in
	// Changes, after the items with their entries.
	Elements bool
}

// FollowFrom is the starting position in one partition.
type FollowFrom struct {
	Partition space.PartitionID
	// After is the last change that the caller has. A zero History asks for a
	// snapshot first.
	After space.Position
	// Now skips the snapshot: only changes from here on.
	Now bool
}

// FollowKind says what a FollowItem is.
type FollowKind uint8

// The kinds of items.
const (
	// FollowChanges: Changes in order, omitting those of other spaces. Position is after the last
	// change examined. A command is never split across items.
	FollowChanges FollowKind = 1
	// FollowEntries: a part of a snapshot.
	FollowEntries FollowKind = 2
	// FollowReady: the snapshot is complete (or was not asked for); changes
	// follow from Position.
	FollowReady FollowKind = 3
	// FollowReset: the stream cannot resume from the caller's position, for Reason. A snapshot
	// follows, which replaces everything that the caller has of the partition.
	FollowReset FollowKind = 4
	// FollowMoved: this member no longer holds the partition; ask another one.
	FollowMoved FollowKind = 5
)

// FollowItem is one item of a Follow, for one partition.
type FollowItem struct {
	Kind      FollowKind
	Partition space.PartitionID
	Space     space.ID // FollowEntries: the space of the entries
	Position  space.Position
	Wall      int64  // FollowChanges: estimated wall clock of the last change, ns since 1970; 0 unknown
	Reason    string // FollowReset: "history" or "trimmed"
	Entries   []space.Entry
	Changes   []space.Change
}

// WaitSlice is how long a member holds the request of a blocking command open. It then answers that
// the command is still waiting, and the client resends the request. The position in the wait queue
// is partition state, so it is not lost.
const WaitSlice = 30 * time.Second

// MaxLine limits the calls in one per-key queue. Further calls are rejected at once.
const MaxLine = 16384

// MaxMatched limits the entries in one answer to a Match. The goroutine that applies commands
// computes the answer, so the work must stay short.
const MaxMatched = 1024
