package processingunit

import (
	"errors"
	"strings"
	"time"

	"github.com/robfig/cron/v3"
)

const (
	// maxMissed limits the missed times that are counted after an outage.
	maxMissed = 100_000
	allHours  = 1<<24 - 1
	// farAhead is a lower bound on how far the parser's schedules search for their next time.
	farAhead = 4 * 365 * 24 * time.Hour
)

// schedule computes when a job is due.
type schedule struct {
	times cron.Schedule
	// zone is set if times holds wall-clock times of that zone, represented as UTC. On its own, the
	// parser's schedule drops the hour that daylight saving time skips, and fires twice in the
	// repeated hour.
	zone *time.Location
}

func parseSchedule(text string) (schedule, error) {
	if strings.Contains(text, "TZ=") && !strings.Contains(text, " ") {
		return schedule{}, errors.New("a zone without times")
	}
	if every, ok := strings.CutPrefix(text, "@every "); ok {
		if d, err := time.ParseDuration(every); err == nil && (d <= 0 || d%time.Second != 0) {
			return schedule{}, errors.New("an interval is one or more whole seconds")
		}
	}
	times, err := cron.ParseStandard(text)
	if err != nil {
		return schedule{}, err
	}
	s := schedule{times: times}
	if spec, ok := times.(*cron.SpecSchedule); ok {
		if spec.Location == time.Local {
			spec.Location = time.UTC
		}
		if spec.Hour&allHours != allHours {
			s.zone, spec.Location = spec.Location, time.UTC
		}
	}
	if times.Next(time.Unix(0, 0)).IsZero() {
		return schedule{}, errors.New("there is no such day")
	}
	return s, nil
}

// due returns the first time after last, and the latest that has passed by now.
func (s schedule) due(last, now time.Time) (first Tick, latest time.Time) {
	first.At = s.next(last)
	for latest = first.At; first.Missed < maxMissed; first.Missed++ {
		next := s.next(latest)
		if next.After(now) {
			return first, latest
		}
		latest = next
	}
	return first, now
}

// next returns the first time after t, in UTC.
func (s schedule) next(t time.Time) time.Time {
	if s.zone == nil {
		return s.after(t.UTC())
	}
	for r := wallClock(t.In(s.zone)); ; {
		r = s.after(r)
		at := time.Date(r.Year(), r.Month(), r.Day(), r.Hour(), r.Minute(), r.Second(), 0, s.zone)
		// A skipped time does not exist, so at falls before or after the clock change.
		if start, end := at.ZoneBounds(); wallClock(at).Before(r) {
			at = end
		} else if wallClock(at).After(r) {
			at = start
		}
		if at.After(t) {
			return at.UTC()
		}
	}
}

func (s schedule) after(t time.Time) time.Time {
	if next := s.times.Next(t); !next.IsZero() {
		return next
	}
	return s.times.Next(t.Add(farAhead)) // 29 February may be eight years away
}

// wallClock returns the wall-clock time of t in its zone, represented as UTC.
func wallClock(t time.Time) time.Time {
	_, offset := t.Zone()
	return t.UTC().Add(time.Duration(offset) * time.Second)
}
