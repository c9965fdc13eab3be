package snapshot

import (
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
)

// Observation comes with a read by key. Together with those of other reads, it tells whether they
// can have seen part of a command or of a transaction.
type Observation struct {
	Valid  bool
	Locked bool // a transaction across partitions was about to write the key
	// Since is a change from which on the key had the result: the entry's version, or for a missing
	// entry the partition's last removal. Seq is the last complete command before the read. If Since is
	// not above it, the key had the result at every change from Since to Seq.
	Since, Seq space.Seq
	// Quiet is a lower bound on the time since a transaction across partitions committed in the partition.
	Quiet time.Duration
}

// Undisturbed reports whether no transaction across partitions has committed since a round of reads
// began that took the given time. The margin allows for clocks that run at different rates.
func Undisturbed(quiet, took time.Duration) bool { return quiet > took+took/8 }

// CommitTimer measures for how long a partition's count of commits has not changed. Readers update it,
// so that commits do not have to read the clock. It is safe for concurrent use.
type CommitTimer struct{ last atomic.Pointer[commitSample] }

type commitSample struct {
	commits uint64
	at      time.Time
}

// Start begins to measure, with the partition's present count.
func (t *CommitTimer) Start(commits uint64) { t.last.Store(&commitSample{commits, time.Now()}) }

// Quiet returns a lower bound on the time for which commits had been the count at now.
func (t *CommitTimer) Quiet(commits uint64, now time.Time) time.Duration {
	last := t.last.Load()
	if last.commits == commits {
		return max(now.Sub(last.at), 0)
	}
	if last.commits < commits {
		t.last.CompareAndSwap(last, &commitSample{commits, time.Now()})
	}
	return 0
}
