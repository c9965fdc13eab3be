package replica

import (
	"sync/atomic"
	"time"
)

// A follower read is a fast path, so it must not be slower than asking the leader. These rules work
// like a circuit breaker: after a failure, or while the replica lags, reads go to the leader.

const (
	// A request, and the wait for the replica after it, each time out after timeoutRoundTrips usual
	// round trips, within these bounds.
	timeoutRoundTrips   = 8
	minReadIndexTimeout = 25 * time.Millisecond
	maxReadIndexTimeout = time.Second

	// After a failure, follower reads pause for pausePerLoss times as long as the readers have waited,
	// within these bounds.
	pausePerLoss = 10
	minReadPause = 10 * time.Millisecond
	maxReadPause = 2 * time.Second

	// leaderReadTrips is roughly what a read at the leader costs in addition, in round trips: it queues
	// for the leader's quorum check, and then waits for it.
	leaderReadTrips = 2
	// negligibleLag is a wait for the replica that is acceptable however fast the network is.
	negligibleLag = 500 * time.Microsecond

	// averageWindow is roughly the number of samples that a movingAverage reflects.
	averageWindow = 32
)

func readIndexTimeout(roundTrip time.Duration) time.Duration {
	return min(max(timeoutRoundTrips*roundTrip, minReadIndexTimeout), maxReadIndexTimeout)
}

func readPause(lost time.Duration) time.Duration {
	return min(max(pausePerLoss*lost, minReadPause), maxReadPause)
}

// lagsTooMuch reports whether readers wait longer for their replica than they would for the leader.
// That happens under continuous writes to a slow disk, because a follower applies nothing during an fsync.
func lagsTooMuch(lag, roundTrip time.Duration) bool {
	return lag > max(leaderReadTrips*roundTrip, negligibleLag)
}

// movingAverage is an exponentially weighted average of durations that starts at zero. It is safe
// for concurrent use.
type movingAverage struct{ nanos atomic.Int64 }

func (a *movingAverage) get() time.Duration { return time.Duration(a.nanos.Load()) }

func (a *movingAverage) add(sample time.Duration) {
	a.nanos.Add(int64(sample-a.get()) / averageWindow)
}

func (a *movingAverage) reset() { a.nanos.Store(0) }
