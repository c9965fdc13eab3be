package pgtable

import (
	"bytes"
	"errors"
	"regexp"
	"time"

	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/encoding/sqltype"
)

// These surround the rest of a date in the year 1 BC.
const firstYear, beforeChrist = "0001", " BC"

var (
	infinity, negativeInfinity = sqltype.Infinity, sqltype.NegativeInfinity

	// These match the text forms under Settings. Other text is parsed here and not by the server,
	// which would accept "now", and guess the zone or the order of day and month.
	textForms = map[kind]*regexp.Regexp{
		kindDate:        regexp.MustCompile(`^(-?infinity|\d{4,7}-\d\d-\d\d( BC)?)$`),
		kindTimestamp:   regexp.MustCompile(`^(-?infinity|\d{4,6}-\d\d-\d\d[ T]\d\d:\d\d(:\d\d(\.\d{1,6})?)?( BC)?)$`),
		kindTimestamptz: regexp.MustCompile(`^(-?infinity|\d{4,6}-\d\d-\d\d \d\d:\d\d:\d\d(\.\d{1,6})?\+00( BC)?)$`),
	}
)

// ParseZonedTime is [sqltype.ParseZonedTime].
func ParseZonedTime(text []byte) (time.Time, bool) { return sqltype.ParseZonedTime(text) }

func (t *Type) appendTimeText(dst, value []byte) ([]byte, error) {
	at, _, err := msgp.ReadTime(value)
	if err != nil {
		text, _, err := msgp.ReadString(value)
		if err != nil {
			return dst, t.mismatch(value)
		}
		if textForms[t.kind].Match(text) {
			return append(dst, text...), nil
		}
		var ok bool
		if at, ok = ParseZonedTime(text); !ok && t.kind == kindDate {
			return dst, errors.New("the text is not a date such as 2024-01-02")
		} else if !ok {
			return dst, errors.New("the text is not a time with a zone, such as 2024-01-02T03:04:05Z")
		}
	}
	layout := "2006-01-02 15:04:05.999999"
	switch at = at.UTC(); {
	case at.Equal(infinity):
		return append(dst, "infinity"...), nil
	case at.Equal(negativeInfinity):
		return append(dst, "-infinity"...), nil
	case t.kind == kindTimestamptz:
		layout += "+00"
	case t.kind == kindDate && !at.Equal(at.Truncate(24*time.Hour)):
		return dst, errors.New("the time is not midnight UTC, so it is not a date")
	case t.kind == kindDate:
		layout = time.DateOnly
	}
	if at.Year() == 0 { // PostgreSQL has no year 0, and calls it 1 BC
		return append(at.AppendFormat(append(dst, firstYear...), layout[len(firstYear):]), beforeChrist...), nil
	}
	return at.AppendFormat(dst, layout), nil
}

// parseTimestamp reads the text form of a timestamp in UTC. It fails outside the years 0 to 9999.
func parseTimestamp(text []byte) (time.Time, bool) {
	if bytes.HasPrefix(text, []byte(firstYear)) && bytes.HasSuffix(text, []byte(beforeChrist)) {
		text = append([]byte("0000"), text[len(firstYear):len(text)-len(beforeChrist)]...)
	}
	return sqltype.ParseTimestamp(text)
}
