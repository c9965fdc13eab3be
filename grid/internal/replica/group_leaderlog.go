package replica

import (
	"context"
	"math"

	"github.com/hashicorp/raft"
)

// leaderLog wraps a GroupLog so that the leader replicates an entry in parallel with its own fsync,
// as in section 10.2.1 of Ongaro, Consensus: Bridging Theory and Practice. By itself, raft waits
// for the leader's disk before it sends an entry, so a write would take two fsyncs in sequence.
//
// As a result, raft counts the leader's copy before it is durable. That is safe as long as raft
// counts no other copy in the meantime:
//
//   - A follower's acknowledgement is held back until the leader's disk has the entry too
//     (raftTransport.validateReply). So a committed entry is on the disk of every replica that was
//     counted.
//   - A sole voter syncs before StoreLogs returns, and so does every membership change.
//   - A leader that has stepped down sends no reply until its log is on disk (awaitDurable).
//
// After a power failure, a leader may lack entries that it has sent. It never leads in that term
// again, so no different entries can appear at the same index and term.
type leaderLog struct {
	*GroupLog
	in *instance
}

// StoreLogs appends to the log. It waits for the fsync, unless the followers' acknowledgements will
// wait for it instead.
func (l leaderLog) StoreLogs(logs []*raft.Log) error {
	defer l.in.appended.Notify()
	if len(logs) > 0 && logs[0].Type == raft.LogCommand && l.in.needsFollowers() {
		return l.storeAsync(logs) // raft appends a membership change in a call of its own
	}
	return l.GroupLog.StoreLogs(logs)
}

// raftLog returns the log that raft is to use.
func (in *instance) raftLog() raft.LogStore {
	if disk, ok := in.log.(*GroupLog); ok {
		return leaderLog{disk, in}
	}
	return memoryLog{in.log.(*Ring), in}
}

// needsFollowers reports whether this replica leads and cannot commit without a follower. It is
// called from raft's main goroutine, the only one that changes either condition.
func (in *instance) needsFollowers() bool {
	<-in.ready
	return in.raft.State() == raft.Leader && len(in.voters()) > 1
}

// awaitDurable blocks until the current term and the whole log are on disk.
func (in *instance) awaitDurable(ctx context.Context) error {
	if err := in.log.awaitSync(ctx, math.MaxUint64); err != nil {
		return err
	}
	return in.stable.awaitDurable()
}
