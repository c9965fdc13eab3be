package replica

import (
	"context"
	"time"

	"github.com/hashicorp/raft"
)

// The CPU cost of an idle member is dominated by wakeups. Raft runs two unsynchronized timers for
// every follower of every group: one sends heartbeats, and the other resends the commit index. This
// file coalesces them. Heartbeats are aligned to a common tick (a beat), and resends back off and
// are aligned as well.

// beatsPerTimeout makes a beat as long as raft's longest interval between two heartbeats, so
// waiting for the next beat never exceeds that interval.
const beatsPerTimeout = 5

// maxResendTimeouts limits the interval between resends, in commit timeouts. With the defaults that
// is half a heartbeat timeout, so a leader keeps its followers even if its own heartbeat timeout is
// much longer than theirs.
const maxResendTimeouts = 5

// untilBeat returns how long to delay a heartbeat if the previous one was sent at last. Beats are
// aligned to the wall clock, so they coincide for all groups.
func untilBeat(now, last time.Time, timeout time.Duration) time.Duration {
	beat := timeout / beatsPerTimeout
	return min(max(beat-time.Duration(last.UnixNano())%beat-now.Sub(last), 0), beat)
}

// lastSent is the log end and commit index last sent to a follower through a pipeline.
type lastSent struct {
	end, commit   uint64
	changedAt, at time.Time // when end or commit last changed, and when they were last sent
}

// shouldSkip reports whether a request can be skipped, and otherwise records it as sent. A request
// with no new information is still resent with exponential backoff, up to longest, because the
// follower may have restarted unnoticed.
func (t *lastSent) shouldSkip(args *raft.AppendEntriesRequest, now time.Time, longest time.Duration) bool {
	switch {
	case len(args.Entries) > 0 || args.PrevLogEntry != t.end || args.LeaderCommitIndex != t.commit:
		t.end, t.commit, t.changedAt = args.PrevLogEntry+uint64(len(args.Entries)), args.LeaderCommitIndex, now
	case now.Sub(t.at) < min(t.at.Sub(t.changedAt), longest):
		return true
	}
	t.at = now
	return false
}

// isIdle reports whether everything is committed and the backoff has reached its maximum.
func (t *lastSent) isIdle(longest time.Duration) bool {
	return t.commit == t.end && t.at.Sub(t.changedAt) >= longest
}

// awaitResend delays a request with no new information until the first beat after due, which keeps
// raft's timer from firing in the meantime. It returns false as soon as there are new entries to
// send, and if this replica has stopped replicating to the follower.
func (t *raftTransport) awaitResend(ctx context.Context, id raft.ServerID, args *raft.AppendEntriesRequest, due time.Time) bool {
	in := t.instance.Load()
	if in == nil {
		return false
	}
	appended := in.appended.Changed()
	if last, err := in.log.LastIndex(); err != nil || last > args.PrevLogEntry {
		return false
	}
	beat := 2 * t.timing.CommitTimeout // raft's own timer can take this long
	timer := time.NewTimer(time.Until(due) + beat - time.Duration(due.UnixNano())%beat)
	defer timer.Stop()
	select {
	case <-timer.C:
		return in.replicatesTo(id, args.Term)
	case <-appended:
	case <-ctx.Done():
	}
	return false
}

// memoryLog wraps a Ring to signal instance.appended after each append.
type memoryLog struct {
	*Ring
	in *instance
}

// StoreLogs appends to the log.
func (l memoryLog) StoreLogs(logs []*raft.Log) error {
	defer l.in.appended.Notify()
	return l.Ring.StoreLogs(logs)
}
