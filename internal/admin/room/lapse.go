package room

import (
	"slices"
	"time"
)

const (
	// collectWithin is the least time that a visitor has to collect an admission. It is half as much again as any is told to stay away.
	collectWithin = maxRetry * 3 / 2
	// lapsePeriod is the precision of that time. It is also how long a place stays taken afterwards, so that a process can
	// still report a visitor whom it has admitted at the last moment.
	lapsePeriod = 5 * time.Second
)

// lapse finds the admissions that nobody has collected, so that they do not count against Limits.Active for a whole stay.
// It is a delay line of the admitted position. Its time passes only while the room is open, has a queue and gets requests, so
// an outage costs nobody the turn.
type lapse struct {
	// On tells the processes to record each collected admission from position From on. Earlier ones never lapse.
	On   bool  `grid:"on"`
	From int64 `grid:"from"`
	// Below Late, an admission can no longer be collected. Below Freed, one that was not collected takes no place.
	Late  int64 `grid:"late"`
	Freed int64 `grid:"freed"`
	// Samples has the admitted position at the end of each recent period, oldest first. Elapsed is the part of the next.
	Samples []int64       `grid:"samples"`
	Elapsed time.Duration `grid:"elapsed"`
	// Untracked is how many numbers processes of 0.7.0 had drawn at the last step.
	Untracked int64 `grid:"untracked"`
}

// covers reports whether the collection of an admission must be recorded.
func (l *lapse) covers(position int64) bool { return l.On && position >= l.From }

func (l *lapse) isLate(position int64) bool { return l.covers(position) && position < l.Late }

// follow returns the state after a step of p. It leaves the samples of l as they are.
//
// A process of 0.7.0 admits visitors without recording that, so all who have joined while one gave out places are exempt.
// If such a process makes a step, it drops this state, which then begins again.
func (l lapse) follow(p *progress, on bool, elapsed time.Duration) lapse {
	if untracked := p.Drawn - p.Tracked; untracked != l.Untracked {
		l = lapse{From: p.Drawn, Untracked: untracked}
	}
	switch {
	case !on:
		return lapse{From: l.From, Untracked: l.Untracked}
	case !l.On:
		return lapse{On: true, From: max(l.From, p.admitted()), Untracked: l.Untracked}
	case p.LimitedBy == "":
		return l
	}
	if l.Elapsed += min(elapsed, maxStep); l.Elapsed < lapsePeriod {
		return l
	}
	l.Elapsed, l.Freed = l.Elapsed-lapsePeriod, l.Late
	if len(l.Samples) >= int(collectWithin/lapsePeriod) {
		l.Late, l.Samples = l.Samples[0], l.Samples[1:]
	}
	l.Samples = append(slices.Clip(l.Samples), p.admitted())
	return l
}
