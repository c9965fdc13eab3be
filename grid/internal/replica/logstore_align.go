package replica

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"
)

// ErrLogHole is returned by AlignLog when entries are missing between the newest valid snapshot and
// the log. The replica has lost state, and must be rebuilt from the others under a new identity.
var ErrLogHole = errors.New("replica: entries between snapshot and log are missing; remove this replica and let it be rebuilt from the others")

// restoredEntriesMax limits the entries that raft may apply during startup: see restorableCommit.
// Raft's queue to the state machine holds 128 batches of MaxAppendEntries, which this package never
// sets below 16.
const restoredEntriesMax = 128 * 16

// alignedLog is a log store that knows the index up to which a snapshot covers it.
type alignedLog interface {
	raft.LogStore
	setCovered(index uint64)
	// appendingSince returns when the append in progress began, or zero if there is none.
	appendingSince() time.Time
	// awaitSync blocks until the entries up to index are as durable as this log can make them.
	awaitSync(ctx context.Context, index uint64) error
}

// AlignedLog names the parameter of AlignLog for the alias in grid/replica.
type AlignedLog = alignedLog

// AlignLog makes log (a GroupLog or a Ring) consistent with the snapshot that raft is about to
// start from. Call it before every raft.NewRaft with the index and term of the newest valid
// snapshot, or zeros if there is none. It reports whether it emptied the log.
//
// Raft empties a monotonic log after it has installed a snapshot. A crash between the two steps
// leaves entries from before the snapshot, which may even conflict with it, and raft would then
// reject all further appends. AlignLog completes the second step: it empties a log that ends before
// the snapshot, or whose entry at the snapshot's index has a different term. If entries are missing
// between the snapshot and the start of the log, it returns ErrLogHole and leaves the log
// unchanged.
func AlignLog(log alignedLog, snapshotIndex, snapshotTerm uint64) (emptied bool, err error) {
	log.setCovered(snapshotIndex)
	first, err := log.FirstIndex()
	if err != nil || first == 0 {
		return false, err
	}
	last, err := log.LastIndex()
	if err != nil {
		return false, err
	}
	switch {
	case first > snapshotIndex+1:
		return false, fmt.Errorf("%w: snapshot ends at %d, log begins at %d", ErrLogHole, snapshotIndex, first)
	case first == snapshotIndex+1:
		return false, nil
	case last >= snapshotIndex:
		var entry raft.Log
		if err := log.GetLog(snapshotIndex, &entry); err != nil {
			return false, fmt.Errorf("replica: read log entry under snapshot: %w", err)
		}
		if entry.Term == snapshotTerm {
			return false, nil
		}
	}
	if err := log.DeleteRange(first, last); err != nil {
		return false, fmt.Errorf("replica: empty log behind snapshot: %w", err)
	}
	return true, nil
}

// restorableCommit returns the commit index that raft may start from, given the stored commit index
// and the index that the snapshot covers. It lowers the stored index to work around two problems
// with RestoreCommittedLogs in raft v1.8.0:
//
//   - Raft looks for its configuration only above the restored entries. It would forget every
//     membership change committed since the snapshot, and could then elect a leader with a quorum
//     of former members. So only entries below the first configuration entry are restored.
//   - Raft queues the restored entries before the queue's consumer has started, so NewRaft would
//     hang on a full queue.
//
// Later entries are applied as they would be without RestoreCommittedLogs, once the leader reports
// them as committed.
func restorableCommit(log raft.LogStore, covered, stored uint64) (uint64, error) {
	first, err := log.FirstIndex()
	if err != nil || first == 0 {
		return 0, err
	}
	from := max(first, covered+1)
	limit := min(stored, from-1+restoredEntriesMax)
	for index := from; index <= limit; index++ {
		var entry raft.Log
		if err := log.GetLog(index, &entry); err != nil {
			return 0, err
		}
		switch entry.Type {
		case raft.LogConfiguration, raft.LogAddPeerDeprecated, raft.LogRemovePeerDeprecated:
			return index - 1, nil
		}
	}
	return limit, nil
}
