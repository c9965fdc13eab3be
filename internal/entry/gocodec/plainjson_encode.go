package gocodec

import (
	"encoding/base64"
	"encoding/json"
	"math"
	"reflect"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// maxSafeInteger is the greatest integer that JavaScript tells from its neighbours.
const maxSafeInteger = 1<<53 - 1

// The infinite floats, as JavaScript's Number reads them.
const (
	infinity         = "Infinity"
	negativeInfinity = "-Infinity"
)

// untyped is the plan of a part whose Go type says nothing of its stored form.
var untyped = &Plan{goType: reflect.TypeFor[any](), kind: kindInterface}

// AppendPlainJSON appends a value as plain JSON, which has no reserved objects such as {"$time":…}, and which
// JavaScript parses without loss. A time is RFC 3339 text in UTC, bytes are base64, and a type with MarshalText is its
// text. An integer beyond 2^53 and an infinite float are strings. Invalid UTF-8 becomes U+FFFD.
// [UnmarshalPlainJSON] reads all of these by the Go type. The error is that of [Marshal].
func AppendPlainJSON(dst []byte, v any) ([]byte, error) {
	b, err := Marshal(v)
	if err != nil || v == nil {
		return append(dst, "null"...), err
	}
	dst, failed := For(reflect.TypeOf(v)).appendPlain(dst, b)
	return dst, failed.err()
}

// appendPlain appends the JSON of one stored value.
func (p *Plan) appendPlain(dst, value []byte) ([]byte, *fieldFailure) {
	p = p.direct()
	switch stored := msgp.KindOf(value); {
	case p.sqlNull() && stored == msgp.Map && p.form == Default:
		if valid, _ := msgp.Field(value, p.listed[1].name); !isTrue(valid) {
			return append(dst, "null"...), nil
		}
		inner, _ := msgp.Field(value, p.listed[0].name)
		return p.listed[0].plan.appendPlain(dst, inner)
	case p.form == Nullable:
		return p.listed[0].plan.appendPlain(dst, value)
	case stored == msgp.Array:
		return p.appendPlainList(dst, value)
	case stored == msgp.Map:
		return p.appendPlainObject(dst, value)
	case stored == msgp.Bytes && p.shownAsText():
		return p.appendPlainText(dst, value)
	case stored == msgp.Float:
		return appendPlainFloat(dst, value, p.goType.Kind() == reflect.Float32), nil
	}
	return appendPlainScalar(dst, value), nil
}

func isTrue(value []byte) bool {
	x, _, _ := msgp.ReadBool(value)
	return x
}

// shownAsText reports whether a type that is stored as bytes has a text.
func (p *Plan) shownAsText() bool { return p.writes == byText || p.writes == byBinary && p.hasText }

func (p *Plan) appendPlainList(dst, list []byte) (_ []byte, failed *fieldFailure) {
	n, rest, _ := msgp.ReadArrayHeader(list)
	dst = append(dst, '[')
	for i := range n {
		if i > 0 {
			dst = append(dst, ',')
		}
		var element []byte
		element, rest = split(rest)
		if dst, failed = p.element(i).appendPlain(dst, element); failed != nil {
			return nil, failed.in(strconv.Itoa(i))
		}
	}
	return append(dst, ']'), nil
}

func (p *Plan) appendPlainObject(dst, object []byte) (_ []byte, failed *fieldFailure) {
	dst = append(dst, '{')
	start := len(dst)
	for key, value := range pairsOf(object) {
		if len(dst) > start {
			dst = append(dst, ',')
		}
		name, _, err := msgp.ReadString(key)
		if err != nil { // an integer
			name, _ = msgp.AppendJSON(nil, key)
		}
		dst = append(appendPlainString(dst, name), ':')
		if dst, failed = p.member(string(name)).appendPlain(dst, value); failed != nil {
			return nil, failed.in(string(name))
		}
	}
	return append(dst, '}'), nil
}

// element returns the plan of a position in the type's stored list.
func (p *Plan) element(i int) *Plan {
	switch {
	case !p.structural():
	case p.kind == kindSlice, p.kind == kindArray:
		return p.elem
	case p.asArray && i < len(p.listed):
		return p.listed[i].plan
	}
	return untyped
}

// member returns the plan of a name in the type's stored map.
func (p *Plan) member(name string) *Plan {
	if p.kind == kindMap && p.structural() {
		return p.elem
	}
	if f := p.byName[name]; f != nil && p.reads == byKind && p.form != JSON {
		return f.plan
	}
	return untyped
}

func (p *Plan) appendPlainText(dst, value []byte) ([]byte, *fieldFailure) {
	text, _, _ := msgp.ReadBytes(value)
	if p.writes == byBinary {
		v := reflect.New(p.goType).Elem()
		if _, failed := p.read(value, v); failed != nil {
			return nil, failed
		}
		var err error
		if text, err = TextOf(v); err != nil {
			return nil, unstorable(err)
		}
	}
	if p.zeroIsNull && (len(text) == 0 || string(text) == "null") {
		return append(dst, "null"...), nil
	}
	return appendPlainString(dst, text), nil
}

func appendPlainFloat(dst, value []byte, narrow bool) []byte {
	f, _, _ := msgp.ReadFloat(value)
	switch {
	case math.IsInf(f, 1):
		return strconv.AppendQuote(dst, infinity)
	case math.IsInf(f, -1):
		return strconv.AppendQuote(dst, negativeInfinity)
	case narrow: // as a float64, 0.1 has 17 digits
		return strconv.AppendFloat(dst, f, 'g', -1, 32)
	}
	dst, _ = msgp.AppendJSON(dst, value)
	return dst
}

func appendPlainScalar(dst, value []byte) []byte {
	switch msgp.KindOf(value) {
	case msgp.String:
		text, _, _ := msgp.ReadString(value)
		return appendPlainString(dst, text)
	case msgp.Bytes:
		raw, _, _ := msgp.ReadBytes(value)
		return append(base64.StdEncoding.AppendEncode(append(dst, '"'), raw), '"')
	case msgp.Ext:
		t, _, _ := msgp.ReadTime(value)
		return append(t.UTC().AppendFormat(append(dst, '"'), time.RFC3339Nano), '"')
	case msgp.Int:
		if !isSafeInteger(value) {
			dst, _ = msgp.AppendJSON(append(dst, '"'), value)
			return append(dst, '"')
		}
	}
	dst, _ = msgp.AppendJSON(dst, value) // Marshal has checked it
	return dst
}

func isSafeInteger(value []byte) bool {
	n, _, err := msgp.ReadInt(value)
	return err == nil && -maxSafeInteger <= n && n <= maxSafeInteger
}

func appendPlainString(dst, text []byte) []byte {
	for _, c := range text {
		if c < ' ' || c == '"' || c == '\\' || c >= utf8.RuneSelf {
			quoted, _ := json.Marshal(string(text)) //nolint:errchkjson // every string has a JSON
			return append(dst, quoted...)
		}
	}
	return append(append(append(dst, '"'), text...), '"')
}
