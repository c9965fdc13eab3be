package gocodec

import (
	"bytes"
	"reflect"
	"unicode/utf8"

	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// Reading is lossy: null becomes a zero value, and a date a time. So a value is merged three ways. If the program
// writes what it has read from the stored value, it has not changed it, and the stored value stays.

// mergedValue is Merge for a value that has no parts to merge. stored may be nil.
func (p *Plan) mergedValue(stored, fresh []byte) []byte {
	switch {
	case stored == nil, bytes.Equal(stored, fresh):
		return fresh
	case !bytes.Equal(p.recoded(stored, p), fresh):
		return p.inFormOf(stored, fresh)
	case p.direct().predatesForm(stored):
		return fresh // rewriting entries is how a field gets its tag option
	}
	return stored
}

// recoded reads a value, and encodes it by another plan of the same type. It returns nil if either fails.
func (p *Plan) recoded(b []byte, as *Plan) (encoded []byte) {
	v := reflect.New(p.goType).Elem()
	if _, failed := p.read(b, v); failed == nil {
		_ = guarded(func() error { // a marshaler may not expect its zero value
			encoded, _ = as.marshal(v)
			return nil
		})
	}
	return encoded
}

// isZero reports whether an encoded value is what the program has for an absent field.
func (p *Plan) isZero(fresh []byte) bool {
	return msgp.KindOf(fresh) == msgp.Nil || bytes.Equal(p.recoded(msgp.AppendNil(nil), p), fresh)
}

// readsAsOmitted reports whether the field's tag leaves out what is read from a stored value.
func (f *structField) readsAsOmitted(stored []byte) bool {
	v := reflect.New(f.goType).Elem()
	_, failed := f.plan.read(stored, v)
	return failed == nil && f.leavesOut(v, 1)
}

// predatesForm reports whether a value was stored without the tag option that the type has now.
func (p *Plan) predatesForm(stored []byte) bool {
	switch kind := msgp.KindOf(stored); {
	case kind == msgp.Nil:
		return false
	case p.form == Text, p.form == Decimal, p.form == Date:
		return kind != msgp.String
	case p.form == Number:
		return kind != msgp.Int && kind != msgp.Float
	case p.form == Nullable:
		return p.holdsValid(stored)
	default:
		return p.form == JSON && kind == msgp.Bytes
	}
}

// inFormOf returns a changed value in the form of the stored one, which the table's column and other clients
// expect: a date stays a date, and text stays text. A tag option takes precedence.
func (p *Plan) inFormOf(stored, fresh []byte) []byte {
	p = p.direct()
	kind := msgp.KindOf(stored)
	var converted []byte
	switch {
	case kind == msgp.Nil, kind == msgp.KindOf(fresh), msgp.KindOf(fresh) == msgp.Nil:
	case p.sqlNull() && kind != msgp.Array:
		if converted = p.recoded(fresh, forForm(p.goType, Nullable)); converted != nil {
			converted = p.listed[0].plan.inFormOf(stored, converted)
		}
	case p.form != Default, p.free():
	case p.kind == kindTime && p.structural():
		if _, ok := parseDate(stored); ok {
			converted = exactDate(fresh)
		}
	case p.hasText && !p.structural() && kind == msgp.String:
		converted = p.recoded(fresh, forForm(p.goType, Text))
	case p.kind == kindBytes && p.structural():
		converted = p.bytesAs(kind, fresh)
	}
	if converted == nil {
		return fresh
	}
	return converted
}

// bytesAs converts bytes to a string or, for a type like json.RawMessage, to the document that they spell. It
// returns nil if they are neither.
func (p *Plan) bytesAs(kind msgp.Kind, fresh []byte) []byte {
	text, _, _ := msgp.ReadBytes(fresh)
	if kind == msgp.String && utf8.Valid(text) {
		return msgp.AppendString(nil, text)
	}
	if document, err := msgp.FromJSON(nil, text); p.hasJSON && err == nil {
		return document
	}
	return nil
}
