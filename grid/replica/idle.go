package replica

import (
	"context"
	"time"

	"github.com/hashicorp/raft"
)

// What an idle member spends is spent on waking up. Raft has two timers for every follower of every
// group, each at a moment of its own: one for heartbeats, and one that says the commit index again.
// So heartbeats leave together, and repetitions grow rare and leave with them.

// beatsPerTimeout makes a beat as long as raft's longest pause between two heartbeats: to wait for
// the next beat makes no pause longer than that.
const beatsPerTimeout = 5

// maxResendTimeouts is for how many commit timeouts a repetition is left out at most. By default that is half
// a heartbeat timeout, so that a leader whose own is much longer still keeps its followers.
const maxResendTimeouts = 5

// untilBeat returns how long a heartbeat waits whose forerunner left at last. Beats are counted by the
// time of day, so they are the same for all groups.
func untilBeat(now, last time.Time, timeout time.Duration) time.Duration {
	beat := timeout / beatsPerTimeout
	return min(max(beat-time.Duration(last.UnixNano())%beat-now.Sub(last), 0), beat)
}

// lastSent is what a follower has last been sent through a pipeline.
type lastSent struct {
	end, commit   uint64
	changedAt, at time.Time // when either last changed, and when it was last sent
}

// shouldSkip reports whether a request may be left out, and otherwise notes it. One that says nothing new
// is sent after pauses that double, up to longest: the follower may have started anew, unnoticed.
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

// isIdle reports whether everything is agreed on, and the pauses between repetitions are the longest.
func (t *lastSent) isIdle(longest time.Duration) bool {
	return t.commit == t.end && t.at.Sub(t.changedAt) >= longest
}

// awaitResend keeps a request that says nothing new until the first beat after it is due, so that
// raft's timer does not run meanwhile. It returns false as soon as there is more to say, and if
// this replica has nothing to say any more.
func (t *raftTransport) awaitResend(ctx context.Context, id raft.ServerID, args *raft.AppendEntriesRequest, due time.Time) bool {
	in := t.instance.Load()
	if in == nil {
		return false
	}
	appended := in.appended.Heard()
	if last, err := in.log.LastIndex(); err != nil || last > args.PrevLogEntry {
		return false
	}
	beat := 2 * t.timing.CommitTimeout // raft's timer may be as late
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

// memoryLog is a Ring as raft sees it.
type memoryLog struct {
	*Ring
	in *instance
}

// StoreLogs appends to the log.
func (l memoryLog) StoreLogs(logs []*raft.Log) error {
	defer l.in.appended.Ring()
	return l.Ring.StoreLogs(logs)
}
