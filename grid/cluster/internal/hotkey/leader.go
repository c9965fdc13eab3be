package hotkey

import (
	"context"
	"log/slog"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/keylock"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
	"github.com/spacegrid/spacegrid/internal/service/pubsub"
	"github.com/spacegrid/spacegrid/internal/sys/stack"
)

// Config is what a [Scheduler] needs from its member. All fields are required.
type Config struct {
	Group  control.GroupID
	Member string // its name, for traces
	Logger *slog.Logger
	// Invoke runs a handler once against v and returns the operations of its transaction. If the
	// handler fails, Invoke returns the error together with the checks of what the handler read.
	Invoke func(ctx context.Context, call *rpc.Invocation, v *View) ([]space.Op, error)
	// State returns the member's copy of the control state.
	State func() *control.State
	// Refresh blocks until that copy has caught up with the control group.
	Refresh func(ctx context.Context) error
	// AdmitDeadline returns until when a command that arrives now may wait under backpressure.
	AdmitDeadline func() time.Time
	// Bus publishes the messages of handlers.
	Bus *pubsub.Bus
	// Pool runs the handlers of calls that are in no queue.
	Pool *stack.Pool
}

// Leader is one leadership term of a replica. Values must be comparable, and equal only for the
// same term: a queue belongs to the term in which it was created.
type Leader interface {
	Reader
	Locker
	// Serving reports whether the replica still serves in this term.
	Serving() bool
	// NotLeader returns the error that redirects a caller to the current leader.
	NotLeader() error
	// Admit validates a command and waits under backpressure, no longer than until. It returns the
	// command's operations, decoded into scratch and with their partitions in Home. It
	// fails with [rpc.ErrOtherGroup] if one of its parts is not here.
	Admit(ctx context.Context, sub rpc.Submission, scratch []space.Op, until time.Time) ([]space.Op, error)
	// Submit proposes commands in order and waits for their outcomes.
	Submit(ctx context.Context, subs []rpc.Submission) []rpc.Outcome
	// Confirm checks that earlier reads are in the log and that a quorum still follows this leader.
	Confirm(ctx context.Context) error
	// Tick advances the partition's clock through the log and waits until that is applied.
	Tick(ctx context.Context, id space.PartitionID) error
}

// Locker is the part of a [Leader] that grants advisory locks.
type Locker interface {
	// Locks returns the advisory locks of the group.
	Locks() *keylock.Table
	// Acquire takes advisory locks, and waits until no prepared transaction has the keys.
	Acquire(ctx context.Context, owner space.TxnID, keys map[keylock.Key]keylock.Mode) error
}

// Reader is the part of a [Leader] that reads partitions. Arguments and results are values, because a
// pointer or closure that is passed through an interface escapes to the heap.
type Reader interface {
	// Validate calls [ReadSet.Validate] for each set, while no command is being applied. It fails if a set's home has
	// left the replica.
	Validate(ctx context.Context, sets []ReadSet) error
	viewReader
}

// Replica has the partitions of a group.
type Replica interface {
	// Partition returns a partition of the group, or nil if it is not served here.
	Partition(id space.PartitionID) Partition
	// Clock converts a local time to the partition's clock.
	Clock(id space.PartitionID, now time.Time) space.Time
	// SearchGroup searches p's group by an index while no command is being applied. It returns false if it cannot.
	SearchGroup(ctx context.Context, p Partition, q rpc.GroupSearch) (rpc.GroupMatches, bool)
}

// viewReader is what a [View] reads.
type viewReader interface {
	Replica
	// ReadArchived looks up an entry that is not in memory.
	ReadArchived(ctx context.Context, p Partition, id space.ID, key []byte) (rpc.Found, error)
	// FindJob calls p.FindJob while no command is being applied.
	FindJob(ctx context.Context, p Partition, id space.ID, key []byte) (rpc.FoundJob, error)
	// EnsureDefined gives p the definition of a space if it lacks it.
	EnsureDefined(ctx context.Context, p Partition, id space.ID) error
	// Match returns m with one more page of matches, and reports whether there are more.
	Match(ctx context.Context, id space.PartitionID, q rpc.Match, m rpc.Matched) (_ rpc.Matched, more bool, err error)
	// Rank answers a Match that has a Sort.
	Rank(ctx context.Context, q rpc.Match) (rpc.Matched, error)
}

// Partition is the part of [space.Partition] that this package reads. Values are compared to detect
// that a partition has moved away or was replaced by a snapshot.
type Partition interface {
	ID() space.PartitionID
	Level() space.Level
	Definitions() []space.Definition
	Changelog() *space.Changelog
	Get(id space.ID, key []byte) (space.Entry, space.Code)
	Elements(id space.ID, e *space.Entry) *structure.Structure
	FindJob(id space.ID, key []byte) (e space.Entry, state space.JobState, found bool)
	Recheck(since space.Seq, checks []space.Op) (failed int, code space.Code)
}
