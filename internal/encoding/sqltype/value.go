package sqltype

import (
	"bytes"
	"encoding/hex"
	"errors"

	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// ErrNoLabel is the error for a value that an enum does not have.
var ErrNoLabel = errors.New("it is none of the labels")

var (
	errUUID     = errors.New("a UUID has 32 hexadecimal digits")
	errNoList   = errors.New("it is no list, such as [1, 2]")
	errOther    = errors.New("it is of another type")
	errJSONText = errors.New("text is ambiguous there; give a value such as {a: 1}, or compare a part of the document")
)

// Stored returns the form in which a field of the type stores a MessagePack value, or nil if the value has that form.
// Null always has it. A fraction of a second is rounded as PostgreSQL rounds it.
func (t Type) Stored(value []byte) ([]byte, error) {
	stored, err := t.converted(value, true)
	if err != nil || bytes.Equal(stored, value) {
		return nil, err
	}
	return stored, nil
}

// Constant returns the stored form of a value that a field of the type is compared with. As in SQL it is not rounded.
func (t Type) Constant(value []byte) ([]byte, error) {
	converted, err := t.converted(value, false)
	if converted == nil && err == nil {
		return value, nil
	}
	return converted, err
}

// converted may return nil for a value that stays as it is.
func (t Type) converted(value []byte, written bool) ([]byte, error) {
	if msgp.KindOf(value) == msgp.Nil {
		return nil, nil
	}
	switch t.Kind() {
	case Date:
		return date(value)
	case TimeOfDay:
		if written {
			return timeOfDay(value, t.digits())
		}
		return timeOfDay(value, microDigits)
	case Time:
		if written {
			return roundedTime(value, t.digits())
		}
	case UUID:
		return uuid(value)
	case Char:
		if text, ok := textOf(value); ok && bytes.HasSuffix(text, []byte(" ")) {
			return msgp.AppendString(nil, bytes.TrimRight(text, " ")), nil
		}
	case Enum:
		return t.label(value)
	case List:
		if msgp.KindOf(value) == msgp.Array {
			return t.Element().list(value, written)
		}
		if !written { // a write may hold PostgreSQL's text of an array, as the row of one with other bounds does
			return nil, errNoList
		}
	case Document, Plain:
		if !written {
			return nil, t.checkConstant(value)
		}
	case None, Unordered, Opaque:
	}
	return nil, nil
}

// checkConstant refuses a constant that SQL would convert, and that the grid would compare as it is.
func (t Type) checkConstant(value []byte) error {
	kinds := [...]Type{msgp.Bool: "bool", msgp.Int: "number", msgp.Float: "number", msgp.String: "string", msgp.Bytes: "bytes", msgp.Ext: "time"}
	switch k := msgp.KindOf(value); {
	case t.Kind() == Document && k == msgp.String:
		return errJSONText
	case t.Kind() == Plain && (int(k) >= len(kinds) || kinds[k] != t):
		return errOther
	}
	return nil
}

// list converts the elements of a list of any number of dimensions. t is their type.
func (t Type) list(value []byte, written bool) ([]byte, error) {
	n, rest, err := msgp.ReadArrayHeader(value)
	out := msgp.AppendArrayHeader(nil, n)
	for ; n > 0 && err == nil; n-- {
		element := rest
		if rest, err = msgp.Skip(element); err != nil {
			break
		}
		element = element[:len(element)-len(rest)]
		convert := t.converted
		if msgp.KindOf(element) == msgp.Array {
			convert = t.list
		}
		var converted []byte
		if converted, err = convert(element, written); converted != nil {
			element = converted
		}
		out = append(out, element...)
	}
	return out, err
}

func (t Type) label(value []byte) ([]byte, error) {
	if text, _, err := msgp.ReadBytes(value); err == nil {
		value = msgp.AppendString(nil, text)
	}
	if t.Rank(value) < 0 {
		return nil, ErrNoLabel
	}
	return value, nil
}

// textOf returns the content of a string or of bytes, which is how the Redis port may pass text.
func textOf(value []byte) ([]byte, bool) {
	text, _, err := msgp.ReadString(value)
	if err != nil {
		text, _, err = msgp.ReadBytes(value)
	}
	return text, err == nil
}

// replaced returns text as a value, or nil if that is the given value.
func replaced(value, text []byte) []byte {
	if old, _, err := msgp.ReadString(value); err == nil && bytes.Equal(old, text) {
		return nil
	}
	return msgp.AppendString(nil, text)
}

// UUIDBytes is the size of a UUID in its binary form.
const UUIDBytes = 16

// uuid takes the binary form, and what PostgreSQL takes: either case, braces, and a hyphen after any four digits.
func uuid(value []byte) ([]byte, error) {
	var raw [UUIDBytes]byte
	text, ok := textOf(value)
	if msgp.KindOf(value) == msgp.Bytes && len(text) == UUIDBytes {
		copy(raw[:], text)
	} else if !ok || !parseUUID(&raw, text) {
		return nil, errUUID
	}
	var buffer [2*UUIDBytes + 4]byte
	out := buffer[:0]
	for i := range raw {
		if i == 4 || i == 6 || i == 8 || i == 10 {
			out = append(out, '-')
		}
		out = hex.AppendEncode(out, raw[i:i+1])
	}
	return replaced(value, out), nil
}

func parseUUID(raw *[UUIDBytes]byte, text []byte) bool {
	if len(text) > 1 && text[0] == '{' && text[len(text)-1] == '}' {
		text = text[1 : len(text)-1]
	}
	for i := 0; i < UUIDBytes; i += 2 {
		if i > 0 {
			text = bytes.TrimPrefix(text, []byte("-"))
		}
		if len(text) < 4 {
			return false
		}
		if _, err := hex.Decode(raw[i:], text[:4]); err != nil {
			return false
		}
		text = text[4:]
	}
	return len(text) == 0
}
