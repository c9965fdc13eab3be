package gocodec

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/predicate"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/entry/declared"
)

// maxNumberBytes limits the text of a Go decimal or big integer in plain JSON. See also maxExponent.
const maxNumberBytes = 1 << 10

// longIntegerDigits is the length of 2^64.
const longIntegerDigits = 20

// InputError says why plain JSON does not fit a Go type, in words for its sender.
type InputError struct {
	Field  string // a path such as "lines.0.count", or "" for the whole value
	Reason string
}

func (e *InputError) Error() string {
	if e.Field == "" {
		return e.Reason
	}
	return fmt.Sprintf("field %.128q: %s", e.Field, e.Reason)
}

// UnmarshalPlainJSON fills the value that v points to from what [AppendPlainJSON] writes. text may come from anywhere.
// A Go decimal keeps all digits of a JSON number. If strict is set, a field that the type lacks is an error.
func UnmarshalPlainJSON(text []byte, v any, strict bool) *InputError {
	to := reflect.ValueOf(v).Elem()
	p := For(to.Type())
	b, err := msgp.FromJSONWithDigits(make([]byte, 0, len(text)), text, func(steps []string, digits []byte) bool { return p.wantsDigits(steps, digits) })
	if err != nil {
		return &InputError{Reason: strings.TrimPrefix(err.Error(), "msgp: ")}
	}
	return p.readPlain(b, to, strict).input()
}

// HasField reports whether a type is a struct with a field of that stored name.
func HasField(t reflect.Type, name string) bool {
	p := For(t).direct()
	return p.record() && p.byName[name] != nil
}

// SetText sets a field of the struct that v points to, as UnmarshalPlainJSON would from a string. A list takes all
// texts, and any other field exactly one.
func SetText(v any, name string, texts []string, strict bool) *InputError {
	to := reflect.ValueOf(v).Elem()
	p := For(to.Type())
	if !HasField(to.Type(), name) {
		if !strict {
			return nil
		}
		return p.direct().unknownField(name).input()
	}
	b := msgp.AppendString(msgp.AppendMapHeader(nil, 1), name)
	if p.direct().member(name).direct().element(0) != untyped {
		b = msgp.AppendArrayHeader(b, len(texts))
	} else if len(texts) != 1 {
		return &InputError{name, fmt.Sprintf("it takes one value, and is given %d", len(texts))}
	}
	for _, text := range texts {
		if !utf8.ValidString(text) {
			return &InputError{name, "it is not UTF-8"}
		}
		b = msgp.AppendString(b, text)
	}
	return p.readPlain(b, to, false).input()
}

// input returns the failure as an InputError, or nil if there is none.
func (f *fieldFailure) input() *InputError {
	if f == nil {
		return nil
	}
	slices.Reverse(f.path)
	e := &InputError{strings.Join(f.path, "."), f.detail}
	if f.hint != "" && f.hint != misfitHint {
		e.Reason += " (" + f.hint + ")"
	}
	return e
}

// wantsDigits reports whether the part at a path reads a number from its text, which a float might round.
func (p *Plan) wantsDigits(steps []string, digits []byte) bool {
	for _, step := range steps {
		if p = p.direct(); p.kind == kindSlice || p.kind == kindArray {
			p = p.element(0)
		} else {
			p = p.member(step)
		}
	}
	if p = p.direct(); p.sqlNull() {
		p = p.listed[0].plan.direct()
	}
	return p.numeric && !p.free() || p.structural() && (p.kind == kindString || p.numberKind() && isLongInteger(digits))
}

// isLongInteger reports whether a number has no point, and may exceed 64 bits. JavaScript writes floats below 1e21 so.
func isLongInteger(digits []byte) bool {
	return len(digits) >= longIntegerDigits && len(bytes.TrimLeft(digits, "-0123456789")) == 0
}

func (p *Plan) readPlain(b []byte, v reflect.Value, strict bool) *fieldFailure {
	b, failed := p.fromPlain(make([]byte, 0, len(b)), b)
	if failed == nil {
		_, failed = p.read(b, v)
	}
	if failed == nil && strict {
		failed = p.findUnknown(b)
	}
	return failed
}

// fromPlain appends a value of plain JSON in a form that read takes. Most values have one already.
func (p *Plan) fromPlain(dst, value []byte) ([]byte, *fieldFailure) {
	p = p.direct()
	switch stored := msgp.KindOf(value); {
	case stored == msgp.Nil:
	case p.sqlNull() && (stored != msgp.Map || !p.holdsValid(value)):
		return p.listed[0].plan.fromPlain(dst, value)
	case p.numeric && !p.free():
		return p.fromPlainNumber(dst, value)
	case p.form == JSON, p.free() && p.kind != kindInterface:
		if _, failed := p.read(value, reflect.New(p.goType).Elem()); failed != nil { // only its unmarshaler knows what it takes
			return restoreIntegers(dst, value), nil
		}
	case stored == msgp.Array && p.record():
		return nil, p.misfit(value, nil)
	case stored == msgp.Array:
		return p.fromPlainList(dst, value)
	case stored == msgp.Map:
		return p.fromPlainObject(dst, value)
	case stored == msgp.String:
		return p.fromPlainString(dst, value)
	}
	return append(dst, value...), nil
}

func (p *Plan) fromPlainNumber(dst, value []byte) ([]byte, *fieldFailure) {
	if failed := p.checkNumber(value); failed != nil || p.form != JSON {
		return append(dst, value...), failed
	}
	v := reflect.New(p.goType) // its UnmarshalJSON may take no string
	if err := guarded(func() error { return unmarshalText(v.Interface(), value) }); err != nil {
		return nil, p.misfit(value, err)
	}
	return p.append(dst, v.Elem(), 1)
}

// restoreIntegers appends a value in which the strings that stand for integers beyond 2^53 are integers again.
func restoreIntegers(dst, value []byte) []byte {
	switch msgp.KindOf(value) {
	case msgp.Array:
		elements := elementsOf(value)
		dst = msgp.AppendArrayHeader(dst, len(elements))
		for _, element := range elements {
			dst = restoreIntegers(dst, element)
		}
		return dst
	case msgp.Map:
		n, _, _ := msgp.ReadMapHeader(value)
		dst = msgp.AppendMapHeader(dst, n)
		for key, member := range pairsOf(value) {
			dst = restoreIntegers(append(dst, key...), member)
		}
		return dst
	}
	if n := declared.Exactly(predicate.Int, value); n != nil && !isSafeInteger(n) {
		value = n
	}
	return append(dst, value...)
}

// checkNumber refuses what would give a Go decimal a huge exponent, which its binary form can do too.
func (p *Plan) checkNumber(value []byte) *fieldFailure {
	text, _, err := msgp.ReadString(value)
	switch {
	case msgp.KindOf(value) == msgp.Int:
	case err != nil, bytes.ContainsFunc(text, unicode.IsControl):
		return p.misfit(value, nil)
	case len(text) > maxNumberBytes, hasHugeExponent(text):
		return &fieldFailure{code: space.CodeRange, detail: fmt.Sprintf("a number has at most %d characters, and an exponent below 1000", maxNumberBytes)}
	}
	return nil
}

func (p *Plan) fromPlainList(dst, list []byte) (_ []byte, failed *fieldFailure) {
	n, rest, _ := msgp.ReadArrayHeader(list)
	dst = msgp.AppendArrayHeader(dst, n)
	for i := range n {
		var element []byte
		element, rest = split(rest)
		if dst, failed = p.element(i).fromPlain(dst, element); failed != nil {
			return nil, failed.in(strconv.Itoa(i))
		}
	}
	return dst, nil
}

func (p *Plan) fromPlainObject(dst, object []byte) (_ []byte, failed *fieldFailure) {
	n, _, _ := msgp.ReadMapHeader(object)
	dst = msgp.AppendMapHeader(dst, n)
	for key, value := range pairsOf(object) {
		if p.kind != kindMap {
			dst = append(dst, key...)
		} else if dst, failed = p.key.fromPlain(dst, key); failed != nil {
			return nil, failed.in(stepOf(key))
		}
		name, _, _ := msgp.ReadString(key)
		if dst, failed = p.member(string(name)).fromPlain(dst, value); failed != nil {
			return nil, failed.in(stepOf(key))
		}
	}
	return dst, nil
}

func (p *Plan) fromPlainString(dst, value []byte) ([]byte, *fieldFailure) {
	text, _, _ := msgp.ReadString(value)
	switch {
	case p.structural() && (p.kind == kindBytes || p.kind == kindByteArray), p.writes == byBinary && !p.hasText && p.form == Default:
		raw, err := base64.StdEncoding.AppendDecode(nil, text)
		if err != nil {
			return nil, invalid("", "bytes are written in base64")
		}
		return msgp.AppendBytes(dst, raw), nil
	case p.structural() && p.kind == kindFloat && (string(text) == infinity || string(text) == negativeInfinity || isLongInteger(text)):
		if f, err := strconv.ParseFloat(string(text), 64); err == nil {
			return msgp.AppendFloat(dst, f), nil
		}
	}
	return append(dst, value...), nil
}
