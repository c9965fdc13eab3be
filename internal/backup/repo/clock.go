package repo

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// Users name times by the wall clock, which can be set. So each mark has a second time, the steady time, which advances
// with the monotonic clock of its writer and stands still between two writers. It has three uses:
//
//   - Pruning goes by it, so that no wall clock deletes anything.
//   - A step of the wall clock shows against it, and splits the span, so that the times of each span ascend. The log has no
//     gap there. The new span starts from the snapshot of the old one, and applies the log up to its own first mark.
//   - Of two spans that have the same time, it tells which was dated by a clock that has been corrected since.

const (
	// ClockSlack is the largest step of a clock that does not split a span.
	ClockSlack = time.Second
	// handoverSlack is how long a change of writers may take, and still count as the correction of a clock.
	handoverSlack = 2 * time.Minute
	// maxStepSpans limits the spans that have no snapshot of their own, since every log object lists them. Beyond it the
	// shortest is dropped.
	maxStepSpans = 100
)

// Reading is the time of a mark by both clocks.
type Reading struct {
	Wall, Steady time.Time
	// Continued says that Steady includes all the time since the last mark. Otherwise a later Wall may be due to a pause.
	Continued bool
}

func (s *Snapshot) steady() time.Time { return cmp.Or(s.Steady, s.At) }

func (s *Span) steady() time.Time { return cmp.Or(s.Steady, s.Until) }

// offset returns how far the span's wall clock was ahead of the steady time.
func (s *Span) offset() time.Duration { return s.Until.Sub(s.steady()) }

// Taken returns the time of the snapshot's cut, by the clock of its span.
func (s *Snapshot) Taken() time.Time { return s.At.Add(-s.Age) }

// FirstReading returns the reading with which a new writer continues the steady time.
func (c Catalog) FirstReading(wall time.Time) Reading {
	for i := range slices.Backward(c) {
		switch s := &c[i]; {
		case !s.Steady.IsZero():
			return Reading{Wall: wall, Steady: s.Steady}
		case s.Until.After(wall): // this and the next are of a release without steady times
			return Reading{Wall: wall, Steady: wall}
		case !s.Until.IsZero():
			return Reading{Wall: wall, Steady: s.Until}
		}
	}
	return Reading{Wall: wall, Steady: wall}
}

// Step returns how far the wall clock has been set since the last mark of the open span, or 0 if that needs no new span.
func (c Catalog) Step(now Reading) time.Duration {
	open := c.Open()
	if open == nil || open.Until.IsZero() {
		return 0
	}
	step := now.Wall.Sub(open.Until)
	if now.Continued {
		step -= now.Steady.Sub(open.steady())
	}
	if step < -ClockSlack || step > ClockSlack && (now.Continued || c.undoes(step)) {
		return step
	}
	return 0
}

// undoes reports whether a step forward is about as large as a step back that has begun the open span.
func (c Catalog) undoes(step time.Duration) bool {
	n := len(c)
	if n < 2 || !c[n-2].Stepped {
		return false
	}
	back := c[n-2].offset() - c[n-1].offset()
	return back > 0 && (step-back).Abs() < min(handoverSlack, step)
}

// split ends the open span, which has a snapshot, and opens one that begins with the mark in a log object.
func (c Catalog) split(step time.Duration, now Reading, log uint64) Catalog {
	c = slices.Clone(c)
	old, direction := c.Open(), "forward"
	if step < 0 {
		direction = "back"
	}
	old.Gap, old.Stepped = fmt.Sprintf("the clock was set %s by %s", direction, step.Abs().Round(time.Second)), true
	old.Steady = cmp.Or(old.Steady, now.Steady)
	s := old.Snapshots[len(old.Snapshots)-1]
	s.Age = max(old.Until.Sub(s.Taken()), 0)
	return append(c.withinStepLimit(), Span{Snapshots: []Snapshot{s.datedBy(now, log)}})
}

// datedBy returns the snapshot as the start of restores to the times from the mark in a log object on.
func (s *Snapshot) datedBy(now Reading, log uint64) Snapshot {
	dated := *s
	dated.At, dated.Steady, dated.Through = now.Wall, now.Steady, log
	return dated
}

// withinStepLimit makes room for one more span without a snapshot of its own. It modifies c.
func (c Catalog) withinStepLimit() Catalog {
	length := func(i int) time.Duration { return c[i].Until.Sub(c[i].Snapshots[0].At) }
	shortest, count := 0, 0
	for i := 1; i < len(c); i++ {
		if c[i-1].Stepped && c[i].Stepped && len(c[i].Snapshots) == 1 {
			if count++; shortest == 0 || length(i) < length(shortest) {
				shortest = i
			}
		}
	}
	if count < maxStepSpans {
		return c
	}
	return slices.Delete(c, shortest, shortest+1)
}

// spanAt returns the span that has a time, or nil. If a clock has shown the time twice, the span wins whose clock agrees best
// with the one after the last step, and else the later span.
func (c Catalog) spanAt(at time.Time) (best *Span) {
	var settled time.Duration
	for i := range slices.Backward(c) {
		switch s := &c[i]; {
		case at.Before(s.Snapshots[0].At) || at.After(s.Until):
		case best == nil:
			last := i
			for last+1 < len(c) && c[last].Stepped {
				last++
			}
			best, settled = s, c[last].offset()
		case (s.offset()-settled).Abs()+ClockSlack < (best.offset() - settled).Abs():
			best = s
		}
	}
	return best
}
