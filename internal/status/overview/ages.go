package overview

import (
	"maps"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
)

const (
	// markEvery is the least time between two marks of a backlog, and maxMarks their number. Once that is
	// reached, ages are less precise.
	markEvery = 10 * time.Second
	maxMarks  = 64
)

// Ages estimates how long jobs have been ready. An entry has no timestamp, but it has a version, so Ages
// marks which versions existed at which time. The result is a lower bound, which starts at zero when the
// member does. The zero value is ready. It belongs to the goroutine that makes a sample.
type Ages struct {
	backlogs map[backlogKey]*backlog
}

type backlogKey struct {
	partition space.PartitionID
	space     space.ID
}

type backlog struct {
	marks []versionMark
	seen  bool // since the last sweep
}

// versionMark says that all versions up to last existed at a time.
type versionMark struct {
	last space.Seq
	at   time.Time
}

// Of returns the age of the first ready job of a partition, given its version and the partition's last.
func (a *Ages) Of(p space.PartitionID, id space.ID, version, last space.Seq, now time.Time) time.Duration {
	if a.backlogs == nil {
		a.backlogs = map[backlogKey]*backlog{}
	}
	b := a.backlogs[backlogKey{p, id}]
	if b == nil {
		b = &backlog{}
		a.backlogs[backlogKey{p, id}] = b
	}
	for len(b.marks) > 0 && b.marks[0].last < version {
		b.marks = b.marks[1:]
	}
	if n := len(b.marks); n == 0 || n < maxMarks && now.Sub(b.marks[n-1].at) >= markEvery {
		b.marks = append(b.marks, versionMark{last, now})
	}
	b.seen = true
	return now.Sub(b.marks[0].at)
}

// sweep forgets the backlogs that the last sample has not seen.
func (a *Ages) sweep() {
	maps.DeleteFunc(a.backlogs, func(_ backlogKey, b *backlog) bool {
		seen := b.seen
		b.seen = false
		return !seen
	})
}
