package replica

import (
	"time"

	"github.com/hashicorp/raft"
)

// What an idle member spends is spent on waking up. Raft has two timers for every follower of every
// group, each at a moment of its own: one for heartbeats, and one that says the commit index again.
// So heartbeats leave together, and repetitions grow rare.

// beatsPerTimeout makes a beat as long as raft's longest pause between two heartbeats: to wait for
// the next beat makes no pause longer than that.
const beatsPerTimeout = 5

// maxSpared is for how many commit timeouts a repetition is left out at most. By default that is half
// a heartbeat timeout, so that a leader whose own is much longer still keeps its followers.
const maxSpared = 5

// untilBeat returns how long a heartbeat waits whose forerunner left at last. Beats are counted by the
// time of day, so they are the same for all groups.
func untilBeat(now, last time.Time, timeout time.Duration) time.Duration {
	beat := timeout / beatsPerTimeout
	return min(max(beat-time.Duration(last.UnixNano())%beat-now.Sub(last), 0), beat)
}

// told is what a follower has last been sent through a pipeline.
type told struct {
	end, commit uint64
	news, at    time.Time // when either last changed, and when it was last sent
}

// spares reports whether a request may be left out, and otherwise notes it. One that says nothing new
// is sent after pauses that double, up to longest: the follower may have started anew, unnoticed.
func (t *told) spares(args *raft.AppendEntriesRequest, now time.Time, longest time.Duration) bool {
	switch {
	case len(args.Entries) > 0 || args.PrevLogEntry != t.end || args.LeaderCommitIndex != t.commit:
		t.end, t.commit, t.news = args.PrevLogEntry+uint64(len(args.Entries)), args.LeaderCommitIndex, now
	case now.Sub(t.at) < min(t.at.Sub(t.news), longest):
		return true
	}
	t.at = now
	return false
}
