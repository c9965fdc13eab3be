package replica

import (
	"context"
	"math"

	"github.com/hashicorp/raft"
)

// leaderLog is a GroupLog as raft sees it. Raft's leader waits for its own disk and only then sends
// an entry, so that a write takes two syncs in a row. Here it sends while its disk works, as in
// section 10.2.1 of Ongaro, Consensus: Bridging Theory and Practice.
//
// Raft then counts the leader's copy too early. That is harmless as long as it counts no other:
//
//   - A follower's acknowledgement reaches raft when the leader's disk has the entry too
//     (raftTransport.judge). So what is agreed on is on the disks of all who were counted.
//   - Whoever votes alone waits for the disk at once, and so does a change of the voters.
//   - A leader that has stepped down answers nobody before its disk has its log (awaitDurable).
//
// A leader that loses power may lack entries that it has sent. It leads no more in that term, so
// no others ever stand in their place under it.
type leaderLog struct {
	*GroupLog
	in *instance
}

// StoreLogs appends to the log, and waits for the disk unless the acknowledgements do.
func (l leaderLog) StoreLogs(logs []*raft.Log) error {
	defer l.in.appended.Ring()
	if len(logs) > 0 && logs[0].Type == raft.LogCommand && l.in.needsFollowers() {
		return l.storeAsync(logs) // raft appends a change of the voters by itself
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

// needsFollowers tells whether this replica leads and cannot agree on anything alone. It is called
// from raft's own goroutine, which alone changes both.
func (in *instance) needsFollowers() bool {
	<-in.ready
	return in.raft.State() == raft.Leader && len(in.voters()) > 1
}

// awaitDurable returns when the disk has the term and all of the log.
func (in *instance) awaitDurable(ctx context.Context) error {
	if err := in.log.awaitSync(ctx, math.MaxUint64); err != nil {
		return err
	}
	return in.stable.awaitDurable()
}
