package gocodec

import (
	"reflect"
	"time"

	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// A date is stored as text such as "2024-02-29", as a reader loads it. PostgreSQL's infinite dates are the same
// two times as its infinite timestamps.
const (
	lastDate  = "infinity"
	firstDate = "-infinity"
)

var (
	lastInstant  = time.Unix(maxInstant, int64(time.Second-1)).UTC()
	firstInstant = time.Unix(minInstant, 1).UTC()
)

// parseDate returns midnight UTC of the date at the start of b.
func parseDate(b []byte) (time.Time, bool) {
	if msgp.KindOf(b) != msgp.String {
		return time.Time{}, false
	}
	text, _, _ := msgp.ReadString(b)
	switch string(text) {
	case lastDate:
		return lastInstant, true
	case firstDate:
		return firstInstant, true
	}
	t, err := time.Parse(time.DateOnly, string(text))
	return t, err == nil
}

// readDate sets a time from a date, and reports whether it did. The time is in UTC, because in a local zone it
// could fall on another day. For the same reason the form Date also reads a stored time in UTC, and the text of a
// time in the zone that it names.
func (p *Plan) readDate(b []byte, v reflect.Value) bool {
	t, ok := parseDate(b)
	if !ok && p.form == Date {
		stored, _, err := msgp.ReadTime(b)
		if t = stored.UTC(); err != nil {
			text, _, _ := msgp.ReadString(b)
			t, err = time.Parse(time.RFC3339Nano, string(text))
		}
		ok = err == nil
	}
	if ok {
		v.Set(reflect.ValueOf(t).Convert(v.Type()))
	}
	return ok
}

// encodedDate returns the day on which a time falls in its own zone.
func encodedDate(t time.Time) []byte {
	switch {
	case t.Equal(lastInstant):
		return msgp.AppendString(nil, lastDate)
	case t.Equal(firstInstant):
		return msgp.AppendString(nil, firstDate)
	}
	return msgp.AppendString(nil, t.Format(time.DateOnly))
}

// marshaledDate returns the form Date of a time. The zero time is null.
func marshaledDate(t time.Time) ([]byte, *fieldFailure) {
	if t.IsZero() {
		return msgp.AppendNil(nil), nil
	}
	b := encodedDate(t)
	if _, ok := parseDate(b); !ok {
		return nil, invalid("store a date of the years 0 to 9999", "the year %d is out of range", t.Year()).ofValue()
	}
	return b, nil
}

// exactDate returns a stored time as a date if that loses nothing, and otherwise as it is.
func exactDate(stored []byte) []byte {
	t, _, err := msgp.ReadTime(stored)
	if err != nil {
		return stored
	}
	date := encodedDate(t.UTC())
	if back, ok := parseDate(date); ok && back.Equal(t) {
		return date
	}
	return stored
}
