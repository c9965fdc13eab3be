package web

import (
	"time"

	"github.com/spacegrid/spacegrid/grid"
)

// pollAtLeast is how long a client that does not want to wait may still be kept
// while changes keep coming.
const pollAtLeast = time.Second

// feedEnd decides when a client has what it asked for. It is a value without lock,
// clock or goroutine.
type feedEnd struct {
	most  int           // changes; 0: any number
	until time.Time     // for how long to wait for the first; zero: there is no end
	hard  time.Time     // when it ends though more is coming
	quiet time.Duration // for how long nothing has come when there is no more

	complete bool // no snapshot is under way: there is a cursor
	begun    bool // every partition has answered
	came     int  // changes and entries
	changes  int
	last     time.Time // when the last of them came
}

// saw counts an event.
func (x *feedEnd) saw(kind grid.EventKind, now time.Time) {
	x.last = now
	switch kind {
	case grid.Reset:
		x.complete, x.begun = false, false
	case grid.SnapshotEnd:
		x.complete, x.begun = true, true
	case grid.Snapshot, grid.SnapshotElement:
		x.came++
	default:
		x.came++
		x.changes++
	}
}

// enough reports whether the client has as many changes as it wants. A snapshot
// comes whole all the same: there is no cursor inside of one.
func (x *feedEnd) enough() bool { return x.most > 0 && x.changes >= x.most && x.complete }

// ends returns why it is the end now, or when to ask again.
func (x *feedEnd) ends(now time.Time) (why string, again time.Time) {
	if x.enough() {
		return "limit", again
	}
	if x.until.IsZero() || !x.complete {
		return "", again
	}
	rests := x.last.Add(x.quiet)
	if !now.Before(x.hard) || x.begun && !now.Before(rests) && (x.came > 0 || !now.Before(x.until)) {
		return "wait", again
	}
	for _, t := range []time.Time{x.until, x.hard, rests} {
		if now.Before(t) {
			again = sooner(again, t)
		}
	}
	return "", again
}

// sooner returns the earlier of two times, where the zero time is never.
func sooner(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}
