package sqltype

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// Cast maps the stored values of a column to sort keys, which msgp.Compare orders as SQL orders the values. It is needed
// where some values are stored in another form than the rest, as NaN and the years before Christ are stored as text.
type Cast uint8

// The casts. Their numbers are stored, so they are never reused or reordered.
const (
	NoCast Cast = iota
	AsNumeric
	AsReal
	AsDouble
	AsDate
	AsTimestamp
	// AsPart leaves a value as it is, but also finds it in a jsonb document that is held as text: see Locate.
	AsPart
	// AsLower puts ASCII letters in lower case, and AsSimpleLower all letters, one by one. AsFullLower also has Unicode's
	// special rules for İ and Σ.
	AsLower
	AsSimpleLower
	AsFullLower
	// AsTexts and those after it yield the elements of an array as one list, whatever its dimensions and bounds.
	AsTexts
	AsChars
	AsNumbers
	AsBools
	AsByteas
	AsTimestamps
)

var castNames = [...]string{
	"", "sql_numeric", "sql_real", "sql_double", "sql_date", "sql_timestamp", "sql_part",
	"sql_lower", "sql_simple_lower", "sql_full_lower",
	"sql_texts", "sql_chars", "sql_numbers", "sql_bools", "sql_byteas", "sql_timestamps",
}

// NaN is the stored form of that value, and its key. As a string it sorts after all numbers, as it does in SQL.
const NaN = "\xa3NaN"

// KeyBuffer holds the key of a number, a date or a timestamp.
type KeyBuffer [16]byte

// CastNamed returns the cast that String calls so, or NoCast.
func CastNamed(name string) Cast {
	for c, known := range castNames {
		if name == known {
			return Cast(c)
		}
	}
	return NoCast
}

// String returns the name of a known cast in a condition.
func (c Cast) String() string { return castNames[c] }

// Known reports whether c is NoCast or one of the casts.
func (c Cast) Known() bool { return int(c) < len(castNames) }

// Sorts reports whether c is one that an order or an index may have.
func (c Cast) Sorts() bool { return c <= AsPart }

// IsLower reports whether c puts text in lower case.
func (c Cast) IsLower() bool { return c >= AsLower && c <= AsFullLower }

// IsNumber reports whether the keys are numbers and NaN.
func (c Cast) IsNumber() bool { return c >= AsNumeric && c <= AsDouble }

// IsFloat reports whether values that are stored differently may have one key.
func (c Cast) IsFloat() bool { return c == AsReal || c == AsDouble }

// OfOperand returns the cast for what a value is compared with. SQL widens a real instead of rounding the other side.
func (c Cast) OfOperand() Cast {
	switch {
	case c == AsReal:
		return AsDouble
	case c >= AsTexts:
		return NoCast
	}
	return c
}

// Key returns the key of a canonical value, for which it may use buffer. What is not of the type is its own key.
func (c Cast) Key(buffer, v []byte) []byte {
	switch c {
	case NoCast, AsNumeric, AsPart:
		return v
	case AsReal, AsDouble:
		return c.floatKey(buffer, v)
	case AsDate:
		return dateKey(buffer, v)
	case AsTimestamp:
		return timestampKey(buffer, v)
	case AsLower, AsSimpleLower, AsFullLower:
		return c.lowerKey(buffer, v)
	default:
		return c.elements(v)
	}
}

// Compare orders two values as their keys.
func (c Cast) Compare(a, b []byte) int {
	var x, y KeyBuffer
	return msgp.Compare(c.Key(x[:0], a), c.Key(y[:0], b))
}

// Printed returns one form for all floats with the same key: the digits that PostgreSQL prints.
func (c Cast) Printed(buffer, v []byte) []byte {
	f, ok := floatOf(v)
	if !ok || !c.IsFloat() {
		return v
	}
	if c == AsReal {
		f, _ = strconv.ParseFloat(strconv.FormatFloat(nearestReal(f), 'g', -1, 32), 64)
	}
	return appendNumber(buffer, f)
}

// IsFloatText reports whether a string is one that the casts of floats read.
func IsFloatText(v []byte) bool {
	_, ok := floatOf(v)
	return ok
}

func (c Cast) floatKey(buffer, v []byte) []byte {
	f, ok := floatOf(v)
	switch {
	case !ok:
		return v
	case c == AsReal:
		f = nearestReal(f)
	}
	return appendNumber(buffer, f)
}

func floatOf(v []byte) (float64, bool) {
	switch msgp.KindOf(v) {
	case msgp.Float:
		f, _, err := msgp.ReadFloat(v)
		return f, err == nil
	case msgp.Int:
		if n, _, err := msgp.ReadInt(v); err == nil {
			return float64(n), true
		}
		n, _, err := msgp.ReadUint(v)
		return float64(n), err == nil
	case msgp.String:
		text, _ := textOf(v)
		f, err := strconv.ParseFloat(string(bytes.TrimSpace(text)), 64)
		return f, err == nil
	default:
		return 0, false
	}
}

// nearestReal rounds as PostgreSQL does when it reads the digits of f. Halfway between two reals the digits decide,
// because f is rounded already. A number beyond the range of a real stays as it is.
func nearestReal(f float64) float64 {
	const droppedBits, half = 1<<29 - 1, 1 << 28
	if math.Float64bits(f)&droppedBits == half || math.Abs(f) > math.MaxFloat32 {
		if rounded, err := strconv.ParseFloat(strconv.FormatFloat(f, 'g', -1, 64), 32); err == nil {
			return rounded
		}
		return f
	}
	return float64(float32(f))
}

// appendNumber gives equal numbers the same bytes.
func appendNumber(dst []byte, f float64) []byte {
	switch {
	case math.IsNaN(f):
		return append(dst, NaN...)
	case f != math.Trunc(f) || f < -1<<63 || f >= 1<<64:
		return msgp.AppendFloat(dst, f)
	case f < 0:
		return msgp.AppendInt(dst, int64(f))
	}
	return msgp.AppendUint(dst, uint64(f))
}

// dateKey leaves alone the years 1 to 9999 and the infinities, which sort as text. Earlier years get a character between
// the minus and the digits, and later ones a character between the digits and the letters.
func dateKey(buffer, v []byte) []byte {
	const lastOfSevenDigits = 9_999_999
	raw, _, err := msgp.ReadString(v)
	if err != nil || len(raw) <= len(time.DateOnly) || !printedDate(string(raw)) {
		return v
	}
	text, beforeChrist := strings.CutSuffix(string(raw), " BC")
	years, rest, _ := strings.Cut(text, "-")
	year, first := number(years, 1, len(years)), ':'
	if beforeChrist {
		year, first = lastOfSevenDigits-year, '.'
	}
	return msgp.AppendString(buffer, fmt.Sprintf("%c%07d-%s", first, year, rest))
}

// timestampKey is 11 bytes, as many as an ordered index tells apart: six of seconds, four of nanoseconds, and one that is not zero.
func timestampKey(buffer, v []byte) []byte {
	const epoch = 1 << 47 // seconds; PostgreSQL's timestamps end before 1 << 44
	at, ok := timestampOf(v)
	if !ok {
		return v
	}
	seconds := uint64(at.Unix() + epoch)
	switch {
	case at.Equal(Infinity):
		seconds = 2*epoch - 1
	case at.Equal(NegativeInfinity):
		seconds = 0
	}
	var key [13]byte
	binary.BigEndian.PutUint64(key[:], seconds)
	binary.BigEndian.PutUint32(key[8:], uint32(at.Nanosecond()))
	key[12] = 1
	return msgp.AppendBytes(buffer, key[2:])
}

// timestampOf reads a time, or the text that PostgreSQL prints for a timestamp of any year in UTC.
func timestampOf(v []byte) (time.Time, bool) {
	const leapYear, maxYearDigits = "2000", 6
	switch msgp.KindOf(v) {
	case msgp.Ext:
		at, _, err := msgp.ReadTime(v)
		return at, err == nil
	case msgp.String:
	default:
		return time.Time{}, false
	}
	raw, _ := textOf(v)
	text, beforeChrist := strings.CutSuffix(string(raw), " BC")
	years, rest, _ := strings.Cut(strings.TrimSuffix(text, "+00"), "-")
	year := number(years, len(leapYear), maxYearDigits)
	at, err := time.Parse(time.DateTime, leapYear+"-"+rest)
	if err != nil || year < 1 {
		return time.Time{}, false
	}
	if beforeChrist {
		year = 1 - year
	}
	return time.Date(year, at.Month(), at.Day(), at.Hour(), at.Minute(), at.Second(), at.Nanosecond(), time.UTC), true
}
