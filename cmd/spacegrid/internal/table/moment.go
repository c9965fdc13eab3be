package table

import (
	"strconv"
	"strings"
	"time"
)

// Order is the order of day and month in a date that ends with the year.
type Order uint8

// The orders.
const (
	AnyOrder   Order = iota // not told
	DayFirst                // 31/01/2024
	MonthFirst              // 01/31/2024
)

// moment is a cell as a day or a time, in UTC.
type moment struct {
	dayFirst, monthFirst time.Time // zero if it is none that way
	clock                bool      // it has a time of day
}

func (m moment) ok() bool { return !m.dayFirst.IsZero() || !m.monthFirst.IsZero() }

// in returns the time for an order, or for none if both give the same.
func (m moment) in(o Order) (time.Time, bool) {
	t := m.dayFirst
	if o == MonthFirst || t.IsZero() && o == AnyOrder {
		t = m.monthFirst
	}
	return t, !t.IsZero() && (o != AnyOrder || m.dayFirst.Equal(m.monthFirst))
}

// strictTimes are the ways in which programs write a time. PostgreSQL shortens the zone.
var strictTimes = []string{
	time.RFC3339Nano, time.DateTime, time.DateOnly + "T" + time.TimeOnly,
	time.DateTime + "Z07", time.DateTime + "Z07:00", time.DateTime + "Z07:00:00",
}

// strictTime reads a time as programs write it, in UTC if it names no zone.
func strictTime(cell string) (time.Time, bool) {
	if len(cell) < len(time.DateTime) || cell[4] != '-' {
		return time.Time{}, false
	}
	for _, layout := range strictTimes {
		if at, err := time.Parse(layout, cell); err == nil {
			return at.UTC(), true
		}
	}
	return time.Time{}, false
}

// strictDay reads a day as programs write it: 2024-01-31.
func strictDay(cell string) (time.Time, bool) {
	if len(cell) != len(time.DateOnly) || cell[4] != '-' {
		return time.Time{}, false
	}
	at, err := time.Parse(time.DateOnly, cell)
	return at, err == nil
}

// clocks are the ways in which people and spreadsheets write a time of day.
var clocks = []string{"15:04", "15:04:05", "3:04 PM", "3:04:05 PM", "3:04PM", "3:04:05PM"}

// maxMoment is the length of the longest way to write a time.
const maxMoment = 48

// momentOf reads a cell as a day that people and spreadsheets write, with a time of day
// or without: 31/01/2024, 31.1.2024 14:05, 2024/01/31, 31 Jan 2024, Jan 31, 2024.
func momentOf(cell string) moment {
	text := trim(cell)
	if len(text) < len("1.1.2024") || len(text) > maxMoment {
		return moment{}
	}
	if at, ok := strictDay(text); ok {
		return moment{dayFirst: at, monthFirst: at}
	}
	if at, ok := strictTime(text); ok {
		return moment{dayFirst: at, monthFirst: at, clock: true}
	}
	text = strings.Map(plainMark, text)
	var m moment
	var clock time.Duration
	if colon := strings.IndexByte(text, ':'); colon > 0 {
		space := strings.LastIndexByte(text[:colon], ' ')
		if space < 0 {
			return moment{}
		}
		at, ok := parseAny(clocks, strings.ToUpper(text[space+1:]))
		if !ok {
			return moment{}
		}
		clock = time.Duration(at.Hour())*time.Hour + time.Duration(at.Minute())*time.Minute + time.Duration(at.Second())*time.Second
		m.clock = true
		text = strings.TrimSuffix(strings.TrimSpace(text[:space]), ",")
	}
	set := func(t *time.Time, year, month, day int) {
		if at := time.Date(year, time.Month(month), day, 0, 0, 0, 0, time.UTC); at.Day() == day && int(at.Month()) == month {
			*t = at.Add(clock)
		}
	}
	parts := strings.FieldsFunc(text, func(r rune) bool { return strings.ContainsRune("/.- ,", r) })
	if len(parts) != 3 {
		return moment{}
	}
	var n [3]int
	named := -1 // the part that names the month
	for i, part := range parts {
		var err error
		if n[i], err = strconv.Atoi(part); err != nil || len(part) > 4 {
			if n[i] = monthOf(part); n[i] == 0 || named >= 0 {
				return moment{}
			}
			named = i
		}
	}
	switch {
	case named < 0 && !oneMark(text):
	case len(parts[0]) == 4 && named != 0 && named != 2: // 2024/01/31, 2024 Jan 31
		set(&m.dayFirst, n[0], n[1], n[2])
		m.monthFirst = m.dayFirst
	case len(parts[2]) != 4 || named == 2: // of a year with two digits the century is anyone's guess
	case named == 0: // Jan 31, 2024
		set(&m.dayFirst, n[2], n[0], n[1])
		m.monthFirst = m.dayFirst
	case named == 1: // 31 Jan 2024
		set(&m.dayFirst, n[2], n[1], n[0])
		m.monthFirst = m.dayFirst
	default:
		set(&m.dayFirst, n[2], n[1], n[0])
		set(&m.monthFirst, n[2], n[0], n[1])
	}
	return m
}

// oneMark reports whether the same of / . - stands twice in a date, and nothing else
// between its numbers.
func oneMark(text string) bool {
	at := strings.IndexAny(text, "/.-")
	return at > 0 && strings.Count(text, text[at:at+1]) == 2 && strings.Trim(text, "0123456789"+text[at:at+1]) == ""
}

func parseAny(layouts []string, text string) (time.Time, bool) {
	for _, layout := range layouts {
		if at, err := time.Parse(layout, text); err == nil {
			return at, true
		}
	}
	return time.Time{}, false
}

// monthOf returns the number of an English month, written out or short, or 0.
func monthOf(word string) int {
	for m := time.January; m <= time.December; m++ {
		name := m.String()
		if strings.EqualFold(word, name) || strings.EqualFold(word, name[:3]) || m == time.September && strings.EqualFold(word, "Sept") {
			return int(m)
		}
	}
	return 0
}

// A spreadsheet counts days from the end of 1899, the first of March 1900 being the 61st.
// Days from 1954 to 2119 have five digits from 2 to 8.
var dayZero = time.Date(1899, time.December, 30, 0, 0, 0, 0, time.UTC)

const (
	firstDayNumber = 20_000
	lastDayNumber  = 80_000
)

// dayNumber reads a spreadsheet's number of a day, of which a fraction is the time of day.
// The spreadsheet shows it to the second.
func dayNumber(cell string) (at time.Time, clock, ok bool) {
	whole, fraction, clock := strings.Cut(trim(cell), ".")
	n, ok := strictInt(whole)
	if !ok || n < firstDayNumber || n > lastDayNumber || clock && !allDigits(fraction) {
		return time.Time{}, false, false
	}
	at = dayZero.AddDate(0, 0, int(n))
	if clock {
		part, err := strconv.ParseFloat("0."+fraction, 64)
		if err != nil {
			return time.Time{}, false, false
		}
		at = at.Add(time.Duration(part * float64(24*time.Hour))).Round(time.Second)
	}
	return at, clock, true
}
