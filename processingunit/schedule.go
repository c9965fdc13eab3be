package processingunit

import (
	"errors"
	"strconv"
	"strings"
	"time"
	_ "time/tzdata" // for machines without a zone database, such as scratch images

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
	text  string
	times cron.Schedule
	// zone is set if times holds wall-clock times of that zone, represented as UTC. On its own, the
	// parser's schedule drops the hour that daylight saving time skips, fires twice in the repeated
	// hour, and can skip a day that has no midnight.
	zone *time.Location
	// hourly schedules run in every hour that there is, so also in a repeated one.
	hourly bool
}

func parseSchedule(text string) (schedule, error) {
	zone, fields, err := cutZone(strings.Fields(text))
	if err != nil {
		return schedule{}, err
	}
	if len(fields) > 0 {
		fields[0] = strings.ToLower(fields[0]) // as in @DAILY
	}
	if len(fields) == 2 && fields[0] == "@every" {
		if days, ok := strings.CutSuffix(fields[1], "d"); ok {
			if n, err := strconv.ParseUint(days, 10, 16); err == nil {
				fields[1] = strconv.FormatUint(24*n, 10) + "h"
			}
		}
		if d, err := time.ParseDuration(fields[1]); err == nil && (d <= 0 || d%time.Second != 0) {
			return schedule{}, errors.New("an interval is one or more whole seconds")
		}
	}
	var keep func(time.Time) bool
	if len(fields) > 5 { // dialects disagree on whether the sixth is seconds or years
		return schedule{}, errors.New(`write five fields, from the minute to the weekday; for seconds, write "@every 10s"`)
	} else if len(fields) == 5 {
		if keep, err = expandFields(fields); err != nil {
			return schedule{}, err
		}
	}
	times, err := cron.ParseStandard("TZ=UTC " + strings.Join(fields, " "))
	if err != nil {
		return schedule{}, err
	}
	s := schedule{text: strings.Join(strings.Fields(text), " "), times: times}
	if spec, ok := times.(*cron.SpecSchedule); ok {
		s.zone, s.hourly = zone, spec.Hour&allHours == allHours
	}
	if keep != nil {
		s.times = dayFilter{times, keep}
	}
	if s.times.Next(time.Unix(0, 0)).IsZero() {
		return schedule{}, errors.New("there is no such day")
	}
	return s, nil
}

// cutZone removes the time zone from the fields of a schedule. The zone is nil if they name none.
func cutZone(fields []string) (*time.Location, []string, error) {
	if len(fields) == 0 {
		return nil, nil, nil
	}
	key, name, _ := strings.Cut(fields[0], "=")
	switch {
	case key != "TZ" && key != "CRON_TZ":
		return nil, fields, nil
	case name == "Local": // it may differ between processes, so it means UTC
		return nil, fields[1:], nil
	}
	zone, err := time.LoadLocation(name)
	return zone, fields[1:], err
}

// dueFrom returns the run for a time, and the latest time that has passed by now.
func (s schedule) dueFrom(at, now time.Time) (first Tick, latest time.Time) {
	first.At = at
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
	if s.hourly {
		return s.nextHourly(t)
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

// nextHourly is next for an hourly schedule. It searches one period of constant UTC offset at a time.
func (s schedule) nextHourly(t time.Time) time.Time {
	for period := t.In(s.zone); ; {
		_, seconds := period.Zone()
		offset := time.Duration(seconds) * time.Second
		at := s.after(t.UTC().Add(offset)).Add(-offset)
		_, end := period.ZoneBounds()
		if !end.IsZero() && !end.After(period) { // ZoneBounds can end a leap year a day early
			end = period.Add(time.Hour)
		}
		if end.IsZero() || at.Before(end) {
			return at
		}
		period, t = end, end.Add(-time.Nanosecond)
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
