package replica

import (
	"errors"
	"fmt"
	"slices"

	"github.com/hashicorp/raft"
)

var (
	// ErrNotLeader is matched by every NotLeaderError.
	ErrNotLeader = errors.New("replica: not the leader")

	// ErrIndeterminate means that a command may or may not take effect, now or later. Retry the
	// command only if the state machine can deduplicate it. From Confirm, it means that the read is
	// not confirmed.
	ErrIndeterminate = errors.New("replica: outcome unknown")

	// ErrOverloaded signals backpressure: the group's proposal queue or its in-memory log is full.
	// The command was not accepted; retry after a pause.
	ErrOverloaded = errors.New("replica: too many commands wait for the group; retry after a pause")

	// ErrCommandTooLarge is returned for a command of more than MaxCommandBytes.
	ErrCommandTooLarge = fmt.Errorf("replica: command exceeds %d bytes", MaxCommandBytes)

	// ErrGroupClosed is returned by calls on a closed Group. A command that fails with it was not
	// accepted.
	ErrGroupClosed = errors.New("replica: group is closed")

	// ErrNotEmpty is returned by Found if the replica already has a log or a snapshot.
	ErrNotEmpty = errors.New("replica: storage is not empty; a group is founded once, on empty storage")

	// ErrStateLost is returned by OpenGroup for a replica that has kept its vote but lost its log.
	// It must rejoin under a new incarnation.
	ErrStateLost = errors.New("replica: the log of this incarnation is lost; come back under the next one")

	// ErrOtherIncarnation is returned by OpenGroup for storage that was written under another
	// server id. Drop the group from the storage, and let the leader catch the new replica up.
	ErrOtherIncarnation = errors.New("replica: storage belongs to another incarnation; drop it first")
)

// NotLeaderError is returned when this replica is not currently the group's leader. The command was
// not accepted; retry it on the leader. It matches ErrNotLeader with errors.Is.
type NotLeaderError struct {
	// Leader is a hint for the retry. It is zero if no leader is known, and this replica itself if
	// it is transferring the leadership or is about to start leading.
	Leader ServerID
}

func (e *NotLeaderError) Error() string {
	if e.Leader == (ServerID{}) {
		return "replica: not the leader, and none is known; retry after a pause"
	}
	return fmt.Sprintf("replica: not the leader; try %v", e.Leader)
}

// Is makes every NotLeaderError match ErrNotLeader.
func (e *NotLeaderError) Is(target error) bool { return target == ErrNotLeader }

// indeterminate wraps reason in ErrIndeterminate.
func indeterminate(reason error) error { return fmt.Errorf("%w: %w", ErrIndeterminate, reason) }

// refusals are the raft errors which guarantee that nothing was appended to the log.
var refusals = []error{raft.ErrNotLeader, raft.ErrEnqueueTimeout, raft.ErrLeadershipTransferInProgress}

// refused reports whether err is one of refusals.
func refused(err error) bool {
	return slices.ContainsFunc(refusals, func(refusal error) bool { return errors.Is(err, refusal) })
}

// outcome translates raft's result for a proposal into an error that says what is known.
func (in *instance) outcome(err error) error {
	switch {
	case refused(err):
		return in.notLeader()
	case err == nil:
		return nil
	case errors.Is(err, ErrRingFull): // The entry was not stored, and raft only sends stored entries.
		return ErrOverloaded
	}
	return indeterminate(err)
}
