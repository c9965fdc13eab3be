package room

import "time"

const (
	// A visitor who waits is asked to return within these bounds.
	minRetry = time.Second
	maxRetry = 30 * time.Second
	// maxEstimate keeps an estimate within a time.Duration.
	maxEstimate = 365 * 24 * time.Hour
)

// Place is what a visitor is told instead of being admitted. processingunit.Place describes the fields.
type Place struct {
	State    string
	Position int64
	Wait     time.Duration
	Message  string
	Replaced string
}

// snapshot is the state of a room as a process has last read it. It is immutable.
type snapshot struct {
	settings settings
	progress progress
	read     time.Time // on this process's monotonic clock
}

// standing is what a ticket entitles its holder to.
type standing int

const (
	mustWait standing = iota
	isAdmitted
	hasExpired
)

// judge returns the standing and the position of a ticket.
func (s *snapshot) judge(t *ticket) (standing, int64) {
	p, position := &s.progress, t.number
	if !t.admitted {
		position = p.position(t.number)
	}
	switch {
	case position < p.Expired:
		return hasExpired, position
	case t.admitted || position < p.Serving:
		return isAdmitted, position
	}
	return mustWait, position
}

// place describes the wait of a position, and says when to ask again. That is before the earliest moment at which its
// turn can come, so that nobody is passed for asking too rarely. jitter, from 0 to 1, spreads the requests.
func (s *snapshot) place(position int64, wall time.Time, jitter float64) (_ Place, retry time.Duration) {
	p, limits, phase := &s.progress, s.settings.limits(), s.settings.phase(&s.progress, wall)
	place := Place{State: string(phase), Position: position - p.Serving + 1}
	retry = time.Duration(float64(p.Hold+p.Rate.soonest(place.Position-1)) * (1 - jitter/4))
	switch {
	case phase == Closed:
		place.Message = s.settings.closure().Message
		retry = max(retry, maxRetry/6) // most rooms stay closed
	case phase == BeforeStart || p.Early:
		place = Place{State: string(BeforeStart), Wait: max(limits.Opens.Sub(wall), time.Second)}
		retry = place.Wait + time.Duration(jitter*float64(returnSpread(p.waiting())))
		if place.Wait > maxRetry {
			retry = time.Duration(float64(maxRetry) * (1 - jitter/2))
		}
		return place, retry.Truncate(time.Second) + time.Second
	case phase == Open:
		pace := p.usedRate(&limits)
		if p.Pace > 0 && p.LimitedBy != "per-minute" {
			pace = p.Pace
		}
		seconds := float64(place.Position) / pace
		if p.LimitedBy == "active" { // every stay ends
			seconds = min(seconds, float64((place.Position-1)/max(limits.Active, 1)+1)*limits.Stay.Seconds())
		}
		place.State, place.Wait = "waiting", p.Hold+time.Duration(min(seconds, maxEstimate.Seconds()))*time.Second+time.Second
	}
	return place, min(max(retry, minRetry), maxRetry).Truncate(time.Second)
}
