package gocodec

import (
	"bytes"
	"fmt"
	"reflect"

	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// A Go decimal reads 1e999999999 at once, and then needs a gigabyte and minutes to compare or write it. So no decoder gives a
// number type an exponent of maxExponent or more, whatever the source and the form of the value.
const maxExponent = 1000

var errHugeExponent = fmt.Errorf("a number has an exponent below %d", maxExponent)

// withNumberLimit calls the unmarshaler that reads a value into v, unless that would give a number a huge exponent.
func (p *Plan) withNumberLimit(value []byte, v reflect.Value, unmarshal func() error) error {
	keepsText := p.hasText && !p.numeric && p.form != JSON
	if defused, suspect := defuseNumbers(value); suspect && !keepsText {
		// Only its unmarshaler knows which of a type's texts are numbers. One that takes other texts there keeps them as text.
		probe := p.unmarshalerFor(defused, reflect.New(p.goType).Elem())
		if p.numeric || probe == nil || guarded(probe) != nil {
			return errHugeExponent
		}
	}
	if err := guarded(unmarshal); err != nil {
		return err
	}
	// A binary form is opaque until it is read. A text in plain notation is as long as its exponent, so that may be any.
	if p.numeric && p.reads == byBinary && !isPlainNumber(value) && holdsHugeExponent(v) {
		v.SetZero()
		return errHugeExponent
	}
	return nil
}

// isPlainNumber reports whether a value is a number, or the text of one without an exponent.
func isPlainNumber(value []byte) bool {
	text, _, err := readText(value, msgp.KindOf(value))
	return err != nil || len(bytes.TrimLeft(text, "+-.0123456789")) == 0 && msgp.KindOf(value) == msgp.String
}

// holdsHugeExponent reports whether v is a decimal with such an exponent.
func holdsHugeExponent(v reflect.Value) bool {
	n, ok := receiverOf(v).(interface{ Exponent() int32 })
	return ok && (n.Exponent() >= maxExponent || n.Exponent() <= -maxExponent)
}

// defuseNumbers returns a copy of a value in which each text that spells a number with a huge exponent is no number, and
// whether there was any. A text of hexadecimal digits stays one.
func defuseNumbers(value []byte) (defused []byte, found bool) {
	for rest := value; len(rest) > 0; {
		var err error
		switch kind := msgp.KindOf(rest); kind {
		case msgp.Map:
			_, rest, err = msgp.ReadMapHeader(rest)
		case msgp.Array:
			_, rest, err = msgp.ReadArrayHeader(rest)
		case msgp.String, msgp.Bytes:
			var text []byte
			if text, rest, err = readText(rest, kind); err == nil && isNumberText(text) && hasHugeExponent(text) {
				if defused == nil {
					defused = bytes.Clone(value)
				}
				defused[len(value)-len(rest)-len(text)+bytes.LastIndexAny(text, "eEpP")] = 'a'
			}
		default:
			rest, err = msgp.Skip(rest)
		}
		if err != nil {
			break
		}
	}
	return defused, defused != nil
}

// isNumberText reports whether a text has only the characters of a number with an exponent, in decimal or hexadecimal.
func isNumberText(text []byte) bool {
	at := bytes.LastIndexAny(text, "eEpP")
	if at < 0 || len(bytes.TrimLeft(text[at+1:], "+-0123456789_")) > 0 {
		return false
	}
	digits := "0123456789._"
	mantissa := bytes.TrimLeft(text[:at], "+-")
	if len(mantissa) > 1 && mantissa[0] == '0' && bytes.ContainsAny(mantissa[1:2], "xXbBoO") {
		mantissa, digits = mantissa[2:], "0123456789abcdefABCDEF._"
	}
	return len(mantissa) > 0 && len(bytes.TrimLeft(mantissa, digits)) == 0
}

// hasHugeExponent reports whether any exponent in the text of a number has four digits or more. It uses no regular
// expression, because every client program would then link that package.
func hasHugeExponent(text []byte) bool {
	for {
		at := bytes.IndexAny(text, "eEpP")
		if at < 0 {
			return false
		}
		text = text[at+1:]
		digits := bytes.TrimLeft(text, "+-0_")
		if len(digits)-len(bytes.TrimLeft(digits, "0123456789_")) > 3 {
			return true
		}
	}
}
