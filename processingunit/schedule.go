package processingunit

import (
	"errors"
	"slices"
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

var weekdays = []string{"sun", "mon", "tue", "wed", "thu", "fri", "sat"}

// schedule computes when a job is due.
type schedule struct {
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
	if len(fields) == 2 && fields[0] == "@every" {
		if d, err := time.ParseDuration(fields[1]); err == nil && (d <= 0 || d%time.Second != 0) {
			return schedule{}, errors.New("an interval is one or more whole seconds")
		}
	}
	if len(fields) == 5 {
		fields[4] = expandWeekdays(fields[4])
	}
	times, err := cron.ParseStandard("TZ=UTC " + strings.Join(fields, " "))
	if err != nil {
		return schedule{}, err
	}
	s := schedule{times: times}
	if spec, ok := times.(*cron.SpecSchedule); ok {
		s.zone, s.hourly = zone, spec.Hour&allHours == allHours
	}
	if times.Next(time.Unix(0, 0)).IsZero() {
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

// expandWeekdays rewrites what the parser lacks as lists of days: 7 for Sunday, and ranges that
// reach or pass Sunday, such as SAT-SUN. Anything else is left for the parser to judge.
func expandWeekdays(field string) string {
	var items []string
	for item := range strings.SplitSeq(field, ",") {
		span, stepText, stepped := strings.Cut(item, "/")
		from, to, ranged := strings.Cut(span, "-")
		if !ranged {
			to = from
		}
		first, last, step := weekday(from), weekday(to), 1
		if stepped {
			step, _ = strconv.Atoi(stepText) // 0 if it is no number
		}
		if first < 0 || last < 0 || step < 1 || first <= last && last < 7 {
			items = append(items, item)
			continue
		}
		if last < first {
			last += 7
		}
		for day := first; day <= last; day += min(step, 8) {
			items = append(items, weekdays[day%7])
		}
	}
	return strings.Join(items, ",")
}

// weekday returns the number from 0 to 7 that a name or a digit stands for, or -1.
func weekday(text string) int {
	if n, err := strconv.Atoi(text); err == nil && n >= 0 && n <= 7 {
		return n
	}
	return slices.Index(weekdays, strings.ToLower(text))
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
