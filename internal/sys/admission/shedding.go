package admission

import (
	"math"
	"time"
)

const (
	// Shedding begins after giveUpsToShed callers have given up, each at least giveUpSpacing and at most giveUpGap
	// after the one before. Timeouts are spread over time, whereas a client that is killed closes everything at once.
	giveUpsToShed = 4
	giveUpSpacing = 20 * time.Millisecond
	giveUpGap     = 500 * time.Millisecond
	// Shedding ends when nothing has been refused for shedIdle. A closed loop that retries at once would keep it going,
	// so it also ends shedTime after it was last confirmed.
	shedIdle = time.Second
	shedTime = 10 * time.Second
	// Shedding also begins when a backlog has kept growing steeply up to openBacklog, in what is seen to be an open loop.
	openBacklog = 256
	// For surgeMemory after a surge, a backlog that grows beyond renewedBacklog is enough to shed again. So the callers
	// of a long surge, or of its next wave, need not time out first.
	surgeMemory    = time.Minute
	renewedBacklog = 64
	// neverSurge is for a backlog whose size says nothing, since a closed loop may have any number of callers.
	neverSurge = math.MaxInt64
	// shedWait is about how long a request waits while load is shed, and maxAge how long it may have waited at most.
	shedWait = 25 * time.Millisecond
	maxAge   = 150 * time.Millisecond
)

// shedding decides whether to refuse what cannot be served soon. The zero value does not.
//
// A closed loop that starts looks like an open loop: its backlog grows. But it stops at the number of callers, they
// wait, and each comes back when it has been answered. So growth alone sheds nothing, unless it is very large or there has
// just been a surge. The evidence of an open loop is that callers give up, or do not come back while the backlog grows.
type shedding struct {
	lastGiveUp time.Time
	giveUps    int
	surged     time.Time // when there was last evidence that needs no earlier surge
	confirmed  time.Time // when there was last any
	refused    time.Time

	growth growth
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
		s.surged, s.confirmed, s.refused = now, now, now
	}
}

// addBacklog ends a period of growth. A backlog that grows to surge starts the shedding by itself.
func (s *shedding) addBacklog(b backlogSample, surge int64, now time.Time) {
	switch s.growth.add(b, now); {
	case s.growth.periods < lastingPeriods:
	case b.waiting >= surge, b.waiting >= openBacklog && s.growth.openPeriods >= lastingPeriods:
		s.surged, s.confirmed, s.refused = now, now, now
	case b.waiting >= renewedBacklog && now.Sub(s.surged) < surgeMemory:
		s.confirmed, s.refused = now, now
	}
}

// recent reports whether there has lately been a surge. It outlasts shedding, so that the next requests wait in the
// queue, where that wastes no work.
func (s *shedding) recent(now time.Time) bool { return now.Sub(s.confirmed) < 2*shedTime }

func (s *shedding) active(now time.Time) bool {
	return now.Sub(s.confirmed) < shedTime && now.Sub(s.refused) < shedIdle
}

// refusedAt records a refusal, which keeps the shedding going if it is active.
func (s *shedding) refusedAt(now time.Time) {
	if s.active(now) {
		s.refused = now
	}
}
