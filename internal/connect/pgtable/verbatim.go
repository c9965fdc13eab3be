package pgtable

import (
	"bytes"
	"math"
	"regexp"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// verbatimForm is a class of values that a type stores unchanged, or refuses.
type verbatimForm uint8

const (
	formNone verbatimForm = iota
	formBool
	formInteger
	formDouble
	formDecimal // digits without an exponent, and with the type's scale if it has one
	formText
	formPadded // text without trailing blanks
	formBytes
	formUUID
	formDate
	formTime // in whole microseconds
)

const (
	// maxExactInteger is the largest integer up to which a double has all.
	maxExactInteger = 1 << 53
	// fullTimePrecision is the modifier of a timestamp that keeps microseconds.
	fullTimePrecision = 6
	// lastPlainYear is the last one that is printed with four digits.
	lastPlainYear = 9999
)

var (
	printedUUID = regexp.MustCompile(`^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$`)
	printedDate = regexp.MustCompile(`^\d{4}-\d\d-\d\d$`)
)

// builtinForm returns the verbatimForm of a type of pg_catalog.
func builtinForm(name string, modifier int32) verbatimForm {
	switch name {
	case "bool":
		return formBool
	case "int2", "int4", "int8":
		return formInteger
	case "float8":
		return formDouble
	case "numeric":
		if builtinKind(name, modifier) == kindInteger {
			return formInteger
		}
		if modifier < 0 || decimalType(modifier).Precision != 0 {
			return formDecimal
		}
	case "text", "varchar":
		return formText
	case "bpchar":
		return formPadded
	case "bytea":
		return formBytes
	case "uuid":
		return formUUID
	case "date":
		return formDate
	case "timestamp", "timestamptz":
		if modifier < 0 || modifier == fullTimePrecision {
			return formTime
		}
	}
	return formNone
}

// Verbatim reports whether a row that is written from the fields of an entry is certain to be read back as those fields,
// unless the write is refused. It considers the columns' types, defaults and generation, and not triggers or rules.
func (c *Codec) Verbatim(fields []byte) bool {
	given, needed := 0, len(c.Key)
	for i := range c.Columns {
		column := &c.Columns[i]
		switch key := c.inKey(i); {
		case column.Generated, column.AlwaysIdentity && !key:
			return false
		case column.Default && !key:
			needed++
		}
	}
	for name, value := range msgp.EachField(fields) {
		i := c.Position(string(name))
		if i < 0 {
			return false
		}
		key, null := c.inKey(i), msgp.KindOf(value) == msgp.Nil
		if null && key || !null && !c.Columns[i].Type.verbatim(value) {
			return false
		}
		if key || c.Columns[i].Default {
			given++
		}
	}
	return given == needed
}

func (c *Codec) inKey(position int) bool { return slices.Contains(c.Key, position) }

// verbatim reports whether a value that is not nil has the type's verbatimForm.
func (t *Type) verbatim(value []byte) bool {
	switch kind := msgp.KindOf(value); kind {
	case msgp.Bool:
		return t.form == formBool
	case msgp.Int:
		n, _, err := msgp.ReadInt(value)
		return err == nil && (t.form == formInteger || t.form == formDouble && -maxExactInteger <= n && n <= maxExactInteger)
	case msgp.Float:
		f, _, err := msgp.ReadFloat(value)
		return t.form == formDouble && err == nil && math.Abs(f) > 0 // neither NaN nor -0
	case msgp.Bytes:
		return t.form == formBytes
	case msgp.String:
		text, _, err := msgp.ReadString(value)
		return err == nil && t.verbatimText(text)
	default:
		if t.form != formTime {
			return false
		}
		at, _, err := msgp.ReadTime(value)
		year := at.UTC().Year()
		return err == nil && at.Nanosecond()%int(time.Microsecond) == 0 && year >= 1 && year <= lastPlainYear
	}
}

// CastToText returns what a cast to text makes of a column to which a value was written. That is nil for an absent or null
// one. It reports false if the type converts the value, or the text depends on the session.
func (t *Type) CastToText(value []byte) (text []byte, certain bool) {
	switch {
	case t.form != formBool && t.form != formInteger && t.form != formDecimal && t.form != formText && t.form != formUUID:
		return nil, false
	case value == nil || msgp.KindOf(value) == msgp.Nil:
		return nil, true
	case !t.verbatim(value):
		return nil, false
	case t.form == formBool:
		text, err := msgp.AppendJSON(nil, value)
		return text, err == nil
	}
	text, err := t.AppendText([]byte{}, value)
	return text, err == nil
}

func (t *Type) verbatimText(text []byte) bool {
	switch t.form {
	case formText:
		return true
	case formPadded:
		return !bytes.HasSuffix(text, []byte(" "))
	case formDecimal:
		scale, printed := printedScale(text)
		return printed && (t.decimal.Precision == 0 || scale == int(t.decimal.Scale))
	case formUUID:
		return printedUUID.Match(text)
	case formDate:
		return printedDate.Match(text)
	default:
		return false
	}
}

// printedScale returns the number of digits after the point, and whether PostgreSQL prints a numeric in this way.
func printedScale(text []byte) (scale int, printed bool) {
	unsigned, negative := bytes.CutPrefix(text, []byte("-"))
	whole, fraction, point := bytes.Cut(unsigned, []byte("."))
	switch {
	case !allDigits(whole), point && !allDigits(fraction), len(whole) > 1 && whole[0] == '0':
		return 0, false
	case negative && !bytes.ContainsAny(unsigned, "123456789"):
		return 0, false
	}
	return len(fraction), true
}

func allDigits(text []byte) bool {
	return len(text) > 0 && !slices.ContainsFunc(text, func(b byte) bool { return b < '0' || b > '9' })
}
