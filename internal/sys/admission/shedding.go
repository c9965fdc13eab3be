package admission

import "time"

const (
	// Shedding begins after giveUpsToShed callers have given up, each at least giveUpSpacing and at most giveUpGap
	// after the one before. Timeouts are spread over time, whereas a client that is killed closes everything at once.
	giveUpsToShed = 4
	giveUpSpacing = 20 * time.Millisecond
	giveUpGap     = 500 * time.Millisecond
	// Shedding ends when nothing has been refused for shedIdle. A closed loop that retries at once would keep it going,
	// so it also ends shedTime after the last caller has given up.
	shedIdle = time.Second
	shedTime = 10 * time.Second
	// shedWait is about how long a request waits while the gate sheds load.
	shedWait = 75 * time.Millisecond
	// maxAge is for how long it may have waited before it got to the gate.
	maxAge = 2 * shedWait
)

// shedding decides whether a gate refuses what it cannot serve soon. The zero value does not.
type shedding struct {
	lastGiveUp time.Time
	giveUps    int
	confirmed  time.Time // when enough callers had last given up
	refused    time.Time
}

// gaveUp records at the time now that a caller has given up at an earlier time.
func (s *shedding) gaveUp(at, now time.Time) {
	switch gap := at.Sub(s.lastGiveUp); {
	case gap < giveUpSpacing:
		return
	case gap > giveUpGap:
		s.giveUps = 0
	}
	s.lastGiveUp = at
	if s.giveUps++; s.giveUps >= giveUpsToShed {
		s.confirmed, s.refused = now, now
	}
}

// recent reports whether callers have given up lately. It outlasts shedding, so that they give up again in the gate's
// queue, where that wastes no work.
func (s *shedding) recent(now time.Time) bool { return now.Sub(s.confirmed) < 2*shedTime }

func (s *shedding) active(now time.Time) bool {
	return now.Sub(s.confirmed) < shedTime && now.Sub(s.refused) < shedIdle
}
