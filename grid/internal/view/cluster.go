package view

import (
	"context"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/pending"
	"github.com/spacegrid/spacegrid/grid/space"
)

// Cluster is what views need from the grid. All methods are safe for concurrent use, and only those
// with a context block.
type Cluster interface {
	// Spaces returns the definitions, in a slice that is replaced whenever one changes.
	Spaces() []space.Definition
	// Space returns a definition. It fails with space.ErrNoSpace if the space was dropped, and with a
	// retryable error if this process has not heard of it yet.
	Space(id space.ID) (*space.Definition, error)
	// Partitions returns the number of partitions, or 0 until the grid is formed.
	Partitions() int
	// Members returns the names of all members.
	Members() []string
	// Follow streams a space from replicas of its partitions, until ctx ends or apply fails. It
	// reconnects by itself. Calls of apply are serialized.
	Follow(ctx context.Context, req *FollowRequest, apply func(*Item) error) error
	// Loading asks a partition's leader whether a reader has yet to complete its first load of a space.
	Loading(ctx context.Context, id space.ID, p space.PartitionID) (bool, error)
	// Connect returns a connection to a member, for requests about a space.
	Connect(ctx context.Context, member string, about space.ID) (Conn, error)
	// Permanent reports whether an error will not go away by retrying, because the handle is closed.
	Permanent(err error) bool
}

// Member is what the views of a member need beyond [Cluster].
type Member interface {
	Name() string
	// Wall reads the member's wall clock, which may be wrong.
	Wall() time.Time
	// Alive returns the members that gossip considers alive, including this one, in sorted order.
	Alive() []string
	// Changed returns channels that are closed when the control state, or what gossip knows, changes.
	Changed() (state, gossip <-chan struct{})
	// Positions asks the leaders for the end of every partition's changelog, with a quorum check.
	// With flush, they also tell their followers at once what is committed.
	Positions(ctx context.Context, flush bool) ([]Position, error)
	// Leads returns the history of a partition if this member is its leader.
	Leads(p space.PartitionID) (space.History, bool)
	// Commit proposes commands for an eventual space to partitions that this member leads, and
	// fills in their outcomes.
	Commit(ctx context.Context, def *space.Definition, proposals []Proposal)
	// Flush tells the followers of this member's groups what is committed. Otherwise they learn of
	// the last commit only with the next one, or after a timeout.
	Flush(ctx context.Context)
}

// Conn is a connection to a member. Its requests reach [Set.Call] and [Set.Stream] there. It never
// reconnects, so all of them reach the same process.
type Conn interface {
	Call(ctx context.Context, request []byte) ([]byte, error)
	// Stream calls receive for every message, which it may keep, until that or the stream fails.
	Stream(ctx context.Context, request []byte, receive func([]byte) error) error
}

// FollowRequest selects what [Cluster.Follow] streams.
type FollowRequest struct {
	Space *space.Definition
	// Template and Predicate select entries. One that stops matching is reported as removed.
	Template, Predicate []byte
	// Watermarks asks for the watermarks of an eventual space too.
	Watermarks bool
	// From has a position for each partition. A zero one asks for a snapshot.
	From []space.Position
	// Attempt selects the replica to try first. 0 is the one in this process, if there is one.
	Attempt int
}

// ItemKind says what an [Item] is. The numbers cross the wire.
type ItemKind uint8

// The kinds of items.
const (
	// Changes has whole commands, up to Position. It is empty if only other spaces have changed.
	Changes ItemKind = 1
	// Page is a part of a snapshot.
	Page ItemKind = 2
	// Ready ends a snapshot at Position, or confirms that the stream resumes from there.
	Ready ItemKind = 3
	// Reset announces a snapshot, which replaces what the view has of the partition.
	Reset ItemKind = 4
)

// Item is one message of a stream, about one partition.
type Item struct {
	Kind       ItemKind
	Partition  space.PartitionID
	Position   space.Position
	Entries    []space.Entry
	Changes    []space.Change
	Watermarks []pending.Watermark
}

// Position is how far one partition had come when somebody asked.
type Position struct {
	space.Position
	// LastChange is at most Seq. The space has not changed between the two.
	LastChange space.Seq
	Clock      space.Time
}

// Proposal is a space.MergeCommand for one partition, and its outcome.
type Proposal struct {
	Partition space.PartitionID
	History   space.History // the command is not proposed to another one
	Command   space.Command
	Reply     []byte
	Err       error
}
