package gocodec

import (
	"bytes"
	"math"
	"reflect"
	"strconv"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// Argument is a value for a mutation or a filter. It is encoded before its field is known, so it keeps
// each form that a field may ask for. A literal is an Argument with only Value set.
type Argument struct {
	// Value is the form for a field of unknown type: that of msgp.AppendValue, which ignores marshalers,
	// or that of Marshal for a value with a struct in it.
	Value []byte

	plan      *Plan     // nil if Value is its only form
	own       []byte    // as Marshal returns it
	text      []byte    // a string, if its type has MarshalText
	digits    string    // see Digits
	at        time.Time // with its zone, if the value is a time
	hasStruct bool
}

// NewArgument encodes a value. The error is that of Marshal.
func NewArgument(v any) (Argument, error) {
	plain, err := msgp.AppendValue(nil, v)
	switch v := v.(type) {
	case msgp.Digits:
		return Argument{Value: plain, digits: v.Text}, err
	case float32:
		if f := float64(v); !math.IsInf(f, 0) && !math.IsNaN(f) { // as a float64, 0.1 has 17 digits
			return Argument{Value: plain, digits: strconv.FormatFloat(f, 'f', -1, 32)}, err
		}
	case time.Time:
		if err == nil {
			return Argument{Value: plain, at: v}, nil
		}
	case *time.Time:
		if v != nil {
			return NewArgument(*v)
		}
	case nil, bool, int, int64, float64, string, []byte:
		if err == nil {
			return Argument{Value: plain}, nil
		}
	}
	p := For(reflect.TypeOf(v)).direct()
	if err == nil && !p.Converts() {
		return Argument{Value: plain}, nil
	}
	own, failed := Marshal(v)
	switch {
	case failed != nil && err == nil:
		return Argument{Value: plain}, nil
	case failed != nil:
		return Argument{}, failed
	}
	a := Argument{Value: plain, plan: p, own: own, hasStruct: err != nil}
	if a.hasStruct {
		a.Value = own
	}
	if x := behindPointers(reflect.ValueOf(v)); p.hasText && x.IsValid() && msgp.KindOf(own) != msgp.Nil {
		if text, err := TextOf(x); err == nil {
			a.text = msgp.AppendString(nil, text)
			if p.numeric {
				a.digits = string(text)
			}
		}
	}
	return a, nil
}

// behindPointers returns what v points to, the zero Value for nil. Its type does not point to itself.
func behindPointers(v reflect.Value) reflect.Value {
	for v.Kind() == reflect.Pointer {
		v = v.Elem()
	}
	return v
}

// Literal reports whether Value is the only form of the argument.
func (a Argument) Literal() bool { return a.plan == nil }

// Digits returns the number that the argument states, if Value does not: the text of a Go decimal, or the
// digits of a rounded float. Otherwise it is empty.
func (a Argument) Digits() string { return a.digits }

// ForDecimal returns the form of the argument for a decimal field.
func (a Argument) ForDecimal() []byte {
	switch {
	case a.digits != "":
		return msgp.AppendString(nil, a.digits)
	case a.plan != nil && a.plan.zeroIsNull && len(a.text) == len(msgp.AppendString(nil, "")):
		return msgp.AppendNil(nil)
	}
	return a.Value
}

// HasStruct reports whether msgp.AppendValue refuses the Go value.
func (a Argument) HasStruct() bool { return a.hasStruct }

// Converts reports whether some part of the type is not stored as its kind says.
func (p *Plan) Converts() bool {
	if p.structural() && p.elem == nil && p.kind != kindStruct {
		return false
	}
	_, at := p.search(map[*Plan]bool{}, func(p *Plan) bool { return !p.structural() || p.sqlNull() })
	return at != nil
}

// admits reports whether a stored kind is the one that the type is written as.
func (p *Plan) admits(stored msgp.Kind) bool {
	if !p.structural() {
		return false
	}
	switch p.kind {
	case kindBool:
		return stored == msgp.Bool
	case kindInt, kindUint:
		return stored == msgp.Int
	case kindFloat:
		return stored == msgp.Int || stored == msgp.Float
	case kindString:
		return stored == msgp.String
	case kindBytes, kindByteArray:
		return stored == msgp.Bytes
	case kindTime:
		return stored == msgp.Ext
	}
	return p.kind == kindInterface
}

// free reports whether the type may write any kind of value, so that nothing is known of its stored form.
func (p *Plan) free() bool {
	return p.form == Default && (p.kind == kindInterface || p.writes == byEncoder || p.writes == byMsgpack || p.writes == byLibrary)
}

// formFor returns the form of the argument that a field of the plan's type reads best.
func (a Argument) formFor(p *Plan) []byte {
	switch {
	case p.form == Date && !a.at.IsZero():
		return encodedDate(a.at)
	case a.plan == nil, p.admits(msgp.KindOf(a.Value)):
		return a.Value
	case a.plan.goType == p.goType, a.text == nil && p.Converts():
		return a.own
	case a.text != nil:
		return a.text
	}
	return a.Value
}

// convert returns the argument as a field of the plan's type stores it. It fails if the field could not
// read it. Fields that the type lacks, inside of the argument, stay.
func (p *Plan) convert(a Argument) ([]byte, *fieldFailure) {
	p = p.direct()
	b := a.formFor(p)
	if _, failed := p.read(b, reflect.New(p.goType).Elem()); failed != nil {
		failed.code = space.CodeInvalid // as for a declared field
		return nil, failed
	}
	if p.admits(msgp.KindOf(b)) {
		return b, nil
	}
	b, failed := p.appendConverted(nil, b)
	if failed != nil {
		return nil, failed
	}
	return canonical(nil, b)
}

// appendConverted appends a value that the type can read, in the form that it writes.
func (p *Plan) appendConverted(dst, b []byte) (_ []byte, failed *fieldFailure) {
	p = p.direct()
	switch stored := msgp.KindOf(b); {
	case stored == msgp.Nil, p.admits(stored), p.free():
		return append(dst, b...), nil
	case stored == msgp.Bytes && p.form == Default && p.writes != byKind:
		return append(dst, b...), nil // marshaling it again might give other bytes than a write has stored
	case p.mergesAs(msgp.Array, b):
		elements := elementsOf(b)
		dst = msgp.AppendArrayHeader(dst, len(elements))
		for i := 0; i < len(elements) && failed == nil; i++ {
			dst, failed = p.elem.appendConverted(dst, elements[i])
		}
		return dst, failed
	case p.mergesAs(msgp.Map, b):
		return p.appendConvertedMap(dst, b)
	}
	v := reflect.New(p.goType).Elem()
	if _, failed := p.read(b, v); failed != nil {
		return nil, failed
	}
	return p.append(dst, v, 1)
}

func (p *Plan) appendConvertedMap(dst, b []byte) (_ []byte, failed *fieldFailure) {
	n, _, _ := msgp.ReadMapHeader(b)
	dst = msgp.AppendMapHeader(dst, n)
	next := p.sorted
	for key, value := range pairsOf(b) {
		if p.kind != kindMap {
			dst = append(dst, key...)
		} else if dst, failed = p.key.appendConverted(dst, key); failed != nil {
			return nil, failed
		}
		if part := p.partAt(key, &next); part == nil {
			dst = append(dst, value...)
		} else if dst, failed = part.appendConverted(dst, value); failed != nil {
			return nil, failed.in(stepOf(key))
		}
	}
	return dst, nil
}

// appendDistinct appends the values that are neither nil nor in the list already.
func appendDistinct(list [][]byte, values ...[]byte) [][]byte {
next:
	for _, v := range values {
		for _, have := range list {
			if bytes.Equal(have, v) {
				continue next
			}
		}
		if v != nil && msgp.KindOf(v) != msgp.Nil {
			list = append(list, v)
		}
	}
	return list
}
