package processingunit

import (
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/robfig/cron/v3"
)

// maxDaySearch limits the candidates that a dayFilter tries. The fifth Monday of February comes every 28
// years, or 40 around the turn of a century.
const maxDaySearch = 400

// cycle is the range of a cron field whose values repeat.
type cycle struct {
	first, length int
	names         []string
}

var (
	minutes  = cycle{length: 60}
	hours    = cycle{length: 24}
	months   = cycle{first: 1, length: 12, names: strings.Fields("january february march april may june july august september october november december")}
	weekdays = cycle{length: 7, names: strings.Fields("sunday monday tuesday wednesday thursday friday saturday sunday")} // Sunday is 0 or 7
)

// value returns the number that a number, a name or its first three letters stand for, or -1.
func (c cycle) value(text string) int {
	if n, err := strconv.Atoi(text); err == nil && n >= c.first && n < c.first+max(c.length, len(c.names)) {
		return n
	}
	text = strings.ToLower(text)
	if i := slices.IndexFunc(c.names, func(name string) bool { return text == name || text == name[:3] }); i >= 0 {
		return c.first + i
	}
	return -1
}

// expand rewrites single values and ranges as lists of numbers, because the parser lacks full names, 7
// for Sunday, and ranges that wrap around, such as SAT-SUN or 22-6. Anything else is left for the parser.
func (c cycle) expand(field string) string {
	var items []string
	for item := range strings.SplitSeq(field, ",") {
		span, stepText, stepped := strings.Cut(item, "/")
		from, to, ranged := strings.Cut(span, "-")
		if !ranged {
			to = from
		}
		first, last, step := c.value(from), c.value(to), 1
		if stepped {
			step, _ = strconv.Atoi(stepText) // 0 if it is no number
		}
		if first < 0 || last < 0 || step < 1 || stepped && !ranged && first < c.first+c.length {
			items = append(items, item)
			continue
		}
		if last < first {
			last += c.length
		}
		for n := first; n <= last; n += min(step, c.length+1) {
			items = append(items, strconv.Itoa(c.first+(n-c.first)%c.length))
		}
	}
	return strings.Join(items, ",")
}

// expandFields rewrites the five fields of a cron expression for the parser. For days that it cannot
// express, the fields get a superset, and keep selects among those.
func expandFields(fields []string) (keep func(time.Time) bool, err error) {
	const day, weekday = 2, 4
	name, nth, numbered := strings.Cut(strings.ToUpper(fields[weekday]), "#")
	if short, last := strings.CutSuffix(name, "L"); last && !numbered {
		name, nth, numbered = short, "L", true
	}
	unrestricted := func(field string) bool { return field == "*" || field == "?" }
	switch n, _ := strconv.Atoi(nth); {
	case strings.EqualFold(fields[day], "L") && unrestricted(fields[weekday]):
		fields[day], keep = "28-31", func(t time.Time) bool { return t.AddDate(0, 0, 1).Day() == 1 }
	case strings.EqualFold(fields[day], "L"), numbered && !unrestricted(fields[day]):
		return nil, errors.New("with L or #, the other field for days must be *")
	case !numbered:
	case weekdays.value(name) < 0 || nth != "L" && (n < 1 || n > 5):
		return nil, errors.New("write one weekday, # and 1 to 5 or L, as in FRI#2")
	case nth == "L":
		fields[weekday], keep = name, func(t time.Time) bool { return t.AddDate(0, 0, 7).Month() != t.Month() }
	default:
		fields[weekday], keep = name, func(t time.Time) bool { return (t.Day()+6)/7 == n }
	}
	fields[0], fields[1], fields[3], fields[weekday] = minutes.expand(fields[0]), hours.expand(fields[1]), months.expand(fields[3]), weekdays.expand(fields[weekday])
	return keep, nil
}

// dayFilter is a schedule in UTC that runs only on the days that keep accepts.
type dayFilter struct {
	times cron.Schedule
	keep  func(time.Time) bool
}

// Next implements cron.Schedule.
func (f dayFilter) Next(t time.Time) time.Time {
	for range maxDaySearch {
		if t = f.times.Next(t); t.IsZero() || f.keep(t.UTC()) {
			return t
		}
		t = t.Truncate(24 * time.Hour).Add(24*time.Hour - time.Second)
	}
	return time.Time{}
}
