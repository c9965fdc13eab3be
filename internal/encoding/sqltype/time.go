package sqltype

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

const (
	day = 24 * time.Hour
	// lastYear is the last one whose dates sort by their text.
	lastYear = 9999
	// nanoDigits is the length of the fraction of a second in a time.Duration.
	nanoDigits = 9
)

// Infinity and NegativeInfinity stand for those timestamps. PostgreSQL has microseconds, so no finite one maps to them.
var (
	Infinity         = time.Date(lastYear, 12, 31, 23, 59, 59, 999_999_999, time.UTC)
	NegativeInfinity = time.Date(0, 1, 1, 0, 0, 0, 1, time.UTC)
)

var (
	errDate        = errors.New("write a date as 2026-03-05")
	errNotMidnight = errors.New("a time is a date only at midnight UTC")
	errYear        = errors.New("its year is not within 1 and 9999")
	errTimeOfDay   = errors.New("write a time of day as 09:00:00, without a zone and with at most 6 digits after the point")
)

// ParseTimestamp reads the text form of a timestamp in UTC. It fails outside the years 1 to 9999.
func ParseTimestamp(text []byte) (time.Time, bool) {
	switch string(text) {
	case "infinity":
		return Infinity, true
	case "-infinity":
		return NegativeInfinity, true
	}
	at, err := time.Parse(time.DateTime, string(bytes.TrimSuffix(text, []byte("+00"))))
	return at, err == nil
}

// ParseZonedTime reads an ISO 8601 time that states its zone. A blank may replace the T.
func ParseZonedTime(text []byte) (time.Time, bool) {
	s := strings.Replace(strings.ToUpper(string(text)), " ", "T", 1)
	for _, clock := range []string{"2006-01-02T15:04:05", "2006-01-02T15:04"} {
		for _, zone := range []string{"Z07:00", "Z07", "Z0700", "Z07:00:00", " Z0700", " Z07:00", " UTC"} {
			if at, err := time.Parse(clock+zone, s); err == nil {
				return at, true
			}
		}
	}
	return time.Time{}, false
}

// InMicroseconds returns a time without the digits that the sink does not write, and any other value as it is.
func InMicroseconds(value []byte) []byte {
	if msgp.KindOf(value) != msgp.Ext {
		return value
	}
	at, _, err := msgp.ReadTime(value)
	if err != nil || at.Nanosecond()%int(time.Microsecond) == 0 || at.Equal(Infinity) || at.Equal(NegativeInfinity) {
		return value
	}
	return msgp.AppendTime(nil, at.Truncate(time.Microsecond))
}

// DateOf returns the date in UTC of a time as a stored value, and whether the time is the start of that date.
func DateOf(at time.Time) (value []byte, exact bool, err error) {
	switch at = at.UTC(); {
	case at.Equal(Infinity):
		return msgp.AppendString(nil, "infinity"), true, nil
	case at.Equal(NegativeInfinity):
		return msgp.AppendString(nil, "-infinity"), true, nil
	case at.Year() < 1 || at.Year() > lastYear:
		return nil, false, errYear
	}
	return msgp.AppendString(nil, at.Format(time.DateOnly)), at.Equal(at.Truncate(day)), nil
}

// SortsAsText reports whether a stored date has its place in the order of text. Those before Christ or after 9999 do not.
func SortsAsText(date []byte) bool {
	text, _ := textOf(date)
	return len(text) <= len(time.DateOnly)
}

// date takes only spellings that begin with the year. What the others mean depends on the settings of a session.
func date(value []byte) ([]byte, error) {
	at, _, err := msgp.ReadTime(value)
	if err != nil {
		raw, _ := textOf(value)
		text := strings.TrimSpace(string(raw))
		if strings.EqualFold(strings.TrimPrefix(text, "-"), "infinity") {
			return replaced(value, []byte(strings.ToLower(text))), nil
		}
		if printedDate(text) {
			return replaced(value, []byte(text)), nil
		}
		if at, err = parseDate(text); err != nil {
			return nil, err
		}
	}
	stored, exact, err := DateOf(at)
	if err == nil && !exact {
		return nil, errNotMidnight
	}
	return stored, err
}

// printedDate reports whether text is a date as PostgreSQL prints it, of any year.
func printedDate(text string) bool {
	const yearDigits, maxYearDigits = 4, 7
	text, beforeChrist := strings.CutSuffix(text, " BC")
	years, rest, _ := strings.Cut(text, "-")
	months, days, _ := strings.Cut(rest, "-")
	year, month, dayOfMonth := number(years, yearDigits, maxYearDigits), number(months, 2, 2), number(days, 2, 2)
	if year < 1 || month < 1 || dayOfMonth < 1 || len(years) > yearDigits && years[0] == '0' {
		return false
	}
	if beforeChrist {
		year = 1 - year
	}
	return int(time.Date(year, time.Month(month), dayOfMonth, 0, 0, 0, 0, time.UTC).Month()) == month
}

func parseDate(text string) (time.Time, error) {
	for _, layout := range [...]string{"2006-1-2", "2006/1/2", "20060102", time.DateTime, "2006-01-02T15:04:05", time.RFC3339} {
		if at, err := time.Parse(layout, text); err == nil { // as in SQL, the zone of a text does not move its date
			_, offset := at.Zone()
			return at.Add(time.Duration(offset) * time.Second), nil
		}
	}
	return time.Time{}, errDate
}

// number returns the value of least to most digits, or -1 for any other text.
func number(text string, least, most int) (n int) {
	if len(text) < least || len(text) > most {
		return -1
	}
	for _, c := range []byte(text) {
		if c < '0' || c > '9' {
			return -1
		}
		n = 10*n + int(c-'0')
	}
	return n
}

// unit returns the duration that the last of so many digits after the point counts.
func unit(digits int) time.Duration {
	d := time.Second
	for range digits {
		d /= 10
	}
	return d
}

func timeOfDay(value []byte, digits int) ([]byte, error) {
	text, _ := textOf(value)
	d, ok := parseTimeOfDay(string(text))
	if !ok || d > day || d%time.Microsecond != 0 {
		return nil, errTimeOfDay
	}
	d = d.Round(unit(digits))
	out := fmt.Sprintf("%02d:%02d:%02d.%09d", d/time.Hour, d/time.Minute%60, d/time.Second%60, int64(d%time.Second))
	return replaced(value, []byte(strings.TrimSuffix(strings.TrimRight(out, "0"), "."))), nil
}

// parseTimeOfDay reads hours and minutes, which may be followed by seconds, their fraction, and am or pm.
func parseTimeOfDay(text string) (time.Duration, bool) {
	text, am := strings.CutSuffix(strings.ToLower(strings.TrimSpace(text)), "am")
	text, pm := strings.CutSuffix(text, "pm")
	text, fraction, point := strings.Cut(strings.TrimSpace(text), ".")
	hours, rest, _ := strings.Cut(text, ":")
	minutes, seconds, hasSeconds := strings.Cut(rest, ":")
	if !hasSeconds {
		seconds = "0"
	}
	h, m, s, f := number(hours, 1, 2), number(minutes, 1, 2), number(seconds, 1, 2), number(fraction, 0, nanoDigits)
	if min(h, m, s, f) < 0 || max(m, s) > 59 || point && !hasSeconds || am && pm || (am || pm) && h > 12 {
		return 0, false
	}
	if am || pm {
		h %= 12
	}
	if pm {
		h += 12
	}
	return time.Duration((h*60+m)*60+s)*time.Second + time.Duration(f)*unit(len(fraction)), true
}

// roundedTime rounds halves away from the year 2000, from which PostgreSQL counts. It leaves alone what is no time.
func roundedTime(value []byte, digits int) ([]byte, error) {
	const epochYear = 2000
	at, _, err := msgp.ReadTime(value)
	if err != nil || at.Equal(Infinity) || at.Equal(NegativeInfinity) {
		return nil, nil //nolint:nilerr // the stored type of the field decides
	}
	if at = at.Truncate(time.Microsecond); at.Year() < epochYear {
		at = at.Add(-time.Nanosecond)
	}
	if at = at.Round(unit(digits)); at.Year() > lastYear {
		return nil, errYear
	}
	return msgp.AppendTime(nil, at), nil
}
