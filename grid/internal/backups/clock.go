package backups

import (
	"time"

	"github.com/spacegrid/spacegrid/internal/backup/repo"
)

// markClock continues the steady time of a backup, which package repo describes, through the attempts of one run. The
// goroutine of the attempts owns it.
type markClock struct {
	last repo.Reading // of the last mark that was stored
	at   time.Time    // when that was read, on the monotonic clock; zero before the first
}

// read returns the reading for a wall-clock time that was taken at a time on the monotonic clock.
func (c *markClock) read(stored repo.Catalog, wall, at time.Time) repo.Reading {
	if c.at.IsZero() {
		return stored.FirstReading(wall)
	}
	return repo.Reading{Wall: wall, Steady: c.last.Steady.Add(at.Sub(c.at)), Continued: true}
}

// sinceMark returns a reading of now by the clock of the last mark, even if the wall clock has been set since.
func (c *markClock) sinceMark(wall time.Time) repo.Reading {
	now := c.read(nil, wall, time.Now())
	if expected := c.last.Wall.Add(now.Steady.Sub(c.last.Steady)); wall.Sub(expected).Abs() > repo.ClockSlack {
		now.Wall = roundUp(expected)
	}
	return now
}

// stepped reports whether the wall clock has been set since the last mark, whose zero points are then out of date.
func (c *markClock) stepped(wall time.Time) bool { return !c.sinceMark(wall).Wall.Equal(wall) }

// roundUp rounds a time up to a millisecond, so that it can be restored as it is printed.
func roundUp(t time.Time) time.Time {
	return t.UTC().Add(time.Millisecond - 1).Truncate(time.Millisecond)
}

// rewind forgets the times of requests and snapshots that lie ahead, because the clock has been set back. A request among
// them is served once more.
func (p *progress) rewind(now time.Time) {
	if p.snapshotBegun.After(now) {
		p.snapshotBegun = time.Time{}
	}
	if p.requestedAt.After(now) {
		p.requestedAt = now
	}
}
