package gocodec

import (
	"bytes"
	"encoding"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"unicode"

	"github.com/vmihailenco/msgpack/v5"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/predicate"
	"github.com/spacegrid/spacegrid/internal/encoding/decimal"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/entry/declared"
)

// codecMethod is what writes or reads a type that has no tag option.
type codecMethod uint8

// The methods; the marshalers in the order of their precedence.
const (
	byKind    codecMethod = iota // no marshaler
	byEncoder                    // EncodeMsgpack, DecodeMsgpack
	byMsgpack                    // MarshalMsgpack, UnmarshalMsgpack
	byBinary                     // MarshalBinary, UnmarshalBinary; stored as bytes
	byText                       // MarshalText, UnmarshalText; stored as bytes
	byLibrary                    // functions given to msgpack.Register
)

var (
	marshalers = [byLibrary]reflect.Type{
		byEncoder: reflect.TypeFor[msgpack.CustomEncoder](), byMsgpack: reflect.TypeFor[msgpack.Marshaler](),
		byBinary: reflect.TypeFor[encoding.BinaryMarshaler](), byText: reflect.TypeFor[encoding.TextMarshaler](),
	}
	unmarshalers = [byLibrary]reflect.Type{
		byEncoder: reflect.TypeFor[msgpack.CustomDecoder](), byMsgpack: reflect.TypeFor[msgpack.Unmarshaler](),
		byBinary: reflect.TypeFor[encoding.BinaryUnmarshaler](), byText: reflect.TypeFor[encoding.TextUnmarshaler](),
	}
)

// marshalerInfo is what the marshalers of a type can do.
type marshalerInfo struct {
	hasText, hasJSON bool // both methods of the pair
	// numeric says that its text is a number, as that of a decimal is; whole that it takes no fractions.
	numeric, whole bool
	// zeroIsNull says that the zero value has no text that reads back, like that of uuid.NullUUID.
	zeroIsNull bool
	// promoted is the embedded field that may have given a struct with more fields its marshaler.
	promoted *structField
}

// findMarshalers chooses the marshalers of the type.
func (p *Plan) findMarshalers() {
	pointer := reflect.PointerTo(p.goType)
	p.writes, p.reads = firstOf(p.goType, &marshalers), firstOf(p.goType, &unmarshalers)
	if p.kind == kindInterface {
		p.reads = byKind
		return
	}
	if p.reads > byKind && p.writes > p.reads && pointer.Implements(marshalers[p.reads]) {
		p.writes = p.reads // otherwise a mix of value and pointer receivers would not read back
	}
	p.hasText = pointer.Implements(marshalers[byText]) && pointer.Implements(unmarshalers[byText])
	p.hasJSON = pointer.Implements(reflect.TypeFor[json.Marshaler]()) && pointer.Implements(reflect.TypeFor[json.Unmarshaler]())
	if p.hasText {
		p.numeric = p.keepsNumber("12") && (p.keepsNumber("1200") || p.keepsNumber("120"))
		p.whole = p.numeric && !p.keepsNumber("0.5")
		p.zeroIsNull = !p.zeroHasText()
	}
	if p.writes != byKind && len(p.listed) > 1 {
		for _, f := range p.listed {
			if len(f.index) == 1 && p.goType.Field(f.index[0]).Anonymous && firstOf(f.goType, &marshalers) != byKind {
				p.promoted = f
			}
		}
	}
}

// firstOf returns the first of the interfaces that a type has, or else that a pointer to it has.
func firstOf(t reflect.Type, interfaces *[byLibrary]reflect.Type) codecMethod {
	for _, receiver := range []reflect.Type{t, reflect.PointerTo(t)} {
		for m := byEncoder; m < byLibrary; m++ {
			if receiver.Implements(interfaces[m]) {
				return m
			}
		}
	}
	return byKind
}

// TextKey reports whether values of a type are keys by their text: the type has MarshalText and
// UnmarshalText and is an array or a struct, but no time, whose text depends on its zone.
func TextKey(t reflect.Type) bool {
	pointer := reflect.PointerTo(t)
	return (t.Kind() == reflect.Array || t.Kind() == reflect.Struct) && !t.ConvertibleTo(timeType) &&
		pointer.Implements(marshalers[byText]) && pointer.Implements(unmarshalers[byText])
}

// TextOf returns the text of a value whose type has MarshalText.
func TextOf(v reflect.Value) ([]byte, error) {
	return receiverOf(v).(encoding.TextMarshaler).MarshalText()
}

// receiverOf returns what has all the methods of v.
func receiverOf(v reflect.Value) any {
	if v.Kind() == reflect.Interface {
		return v.Interface()
	}
	return addressable(v).Addr().Interface()
}

// guarded calls code of the program on input that it may not expect, and returns a panic as an error.
func guarded(call func() error) (err error) {
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("panic: %v", r)
		}
	}()
	return call()
}

// keepsNumber reports whether the type reads a number from text and writes the same number.
func (p *Plan) keepsNumber(number string) bool {
	var text []byte
	err := guarded(func() (err error) {
		v := reflect.New(p.goType)
		if err = v.Interface().(encoding.TextUnmarshaler).UnmarshalText([]byte(number)); err == nil {
			text, err = TextOf(v.Elem())
		}
		return err
	})
	got := numberOf(text)
	// A string type that takes any text is not a number.
	return err == nil && p.kind != kindString && p.kind != kindBytes && got != nil && msgp.Compare(got, numberOf([]byte(number))) == 0 && !p.takesText("a word")
}

func (p *Plan) takesText(text string) bool {
	return guarded(func() error {
		return reflect.New(p.goType).Interface().(encoding.TextUnmarshaler).UnmarshalText([]byte(text))
	}) == nil
}

func (p *Plan) zeroHasText() bool {
	var text []byte
	err := guarded(func() (err error) {
		text, err = TextOf(reflect.New(p.goType).Elem())
		return err
	})
	return err == nil && len(text) > 0 && p.takesText(string(text))
}

// numberOf returns the stored number that a text states exactly, or nil.
func numberOf(text []byte) []byte {
	return declared.Exactly(predicate.Number, msgp.AppendString(nil, text))
}

// appendMarshaled appends a value that has a form or a marshaler.
func (p *Plan) appendMarshaled(dst []byte, v reflect.Value, depth int) ([]byte, *fieldFailure) {
	switch {
	case !v.CanInterface():
		return nil, unstorable(errUnexported)
	case p.form == Nullable && v.Field(1).Bool():
		return p.listed[0].plan.append(dst, v.Field(0), depth)
	case p.form == Nullable, (p.form == Text || p.form == Number || p.form == Decimal) && p.zeroIsNull && v.IsZero():
		return msgp.AppendNil(dst), nil
	case p.writes != byLibrary && nilable(v) && v.IsNil() && (p.form != Default || p.goType.Implements(marshalers[p.writes])):
		return msgp.AppendNil(dst), nil
	}
	b, failed := p.marshaled(v)
	switch {
	case failed != nil:
		return nil, failed
	case len(b) > msgp.MaxValue-len(dst):
		return nil, unstorable(msgp.ErrTooLarge)
	case p.dropsFields(v, b):
		return nil, invalid("give the embedded field a name", "%s is stored by the marshaler of its embedded %s, which leaves out its other fields", p.goType, p.promoted.goType)
	}
	return canonical(dst, b)
}

// marshaled returns what the marshaler of v, or that of its form, makes of it.
func (p *Plan) marshaled(v reflect.Value) ([]byte, *fieldFailure) {
	if p.numeric && p.form == Default && p.writes == byBinary && holdsHugeExponent(v) { // it could not be read back
		return nil, unstorable(errHugeExponent)
	}
	var b []byte
	var err error
	switch p.form {
	case Number, JSON:
		return p.marshaledExactly(v)
	case Decimal:
		return p.marshaledDecimal(v)
	case Date:
		if p.ofColumn && timeIn(v).IsZero() {
			return encodedDate(timeIn(v).UTC()), nil
		}
		return marshaledDate(timeIn(v))
	case Text:
		b, err = TextOf(v)
		b = msgp.AppendString(nil, b)
	default:
		b, err = marshalBy(p.writes, v)
	}
	if err != nil {
		return nil, unstorable(err)
	}
	return b, nil
}

func marshalBy(method codecMethod, v reflect.Value) (b []byte, err error) {
	switch method {
	case byEncoder:
		return encodeWith(receiverOf(v).(msgpack.CustomEncoder).EncodeMsgpack)
	case byMsgpack:
		return receiverOf(v).(msgpack.Marshaler).MarshalMsgpack()
	case byBinary:
		b, err = receiverOf(v).(encoding.BinaryMarshaler).MarshalBinary()
	case byText:
		b, err = TextOf(v)
	default:
		return encodeWith(func(e *msgpack.Encoder) error { return e.EncodeValue(addressable(v)) })
	}
	if b == nil {
		return msgp.AppendNil(nil), err
	}
	return msgp.AppendBytes(nil, b), err
}

// marshaledExactly converts the text or the JSON of v to a stored value. The conversion may round or
// respell numbers, so the result is decoded again and must give the same text.
func (p *Plan) marshaledExactly(v reflect.Value) ([]byte, *fieldFailure) {
	textOf, hint := TextOf, "round it to 15 digits, or use the tag option decimal"
	if p.form == JSON {
		textOf, hint = jsonOf, "write such numbers as JSON strings, or give the type MarshalText and UnmarshalText"
	}
	text, err := textOf(v)
	if err != nil {
		return nil, unstorable(err)
	}
	var b []byte
	if p.form == Number {
		b = numberOf(text)
	} else if b, err = msgp.FromJSON(nil, text); err != nil {
		return nil, unstorable(err)
	}
	if back := reflect.New(p.goType).Elem(); b != nil {
		if _, failed := p.read(b, back); failed == nil {
			if again, err := textOf(back); err == nil && bytes.Equal(again, text) {
				return b, nil
			}
		}
	}
	return nil, invalid(hint, "the %s %.48s would not be read back as it is", p.goType, text).ofValue()
}

// marshaledDecimal converts the text of v to plain notation.
func (p *Plan) marshaledDecimal(v reflect.Value) ([]byte, *fieldFailure) {
	text, err := TextOf(v)
	if err != nil {
		return nil, unstorable(err)
	}
	n, err := decimal.Parse(text)
	if err != nil {
		return nil, invalid("store a number such as 12.50", "the %s %.48s is no decimal: %v", p.goType, text, err).ofValue()
	}
	return n.AppendValue(nil), nil
}

func jsonOf(v reflect.Value) ([]byte, error) { return receiverOf(v).(json.Marshaler).MarshalJSON() }

// dropsFields reports whether b, the stored form of the struct v, is that of its embedded field alone
// although other fields are set. Go promotes the marshaler of an embedded time.Time, for example.
func (p *Plan) dropsFields(v reflect.Value, b []byte) bool {
	if p.promoted == nil || p.form != Default || p.writes == byLibrary {
		return false
	}
	set := func(f *structField) bool {
		x, ok := f.in(v)
		return ok && f != p.promoted && !x.IsZero()
	}
	embedded, _ := p.promoted.in(v)
	if embedded = reflect.Indirect(embedded); !embedded.IsValid() || !embedded.CanInterface() || !slices.ContainsFunc(p.listed, set) ||
		!reflect.TypeOf(receiverOf(embedded)).Implements(marshalers[p.writes]) {
		return false
	}
	alone, err := marshalBy(p.writes, embedded)
	return err == nil && bytes.Equal(alone, b)
}

// jsonShowsPrivateData tells data from helpers, such as caches, among the unexported fields of a struct:
// they hold data if its JSON differs without them. A struct with a lock is not asked, since the caller
// may hold that lock.
func (p *Plan) jsonShowsPrivateData(v reflect.Value) bool {
	if p.locks || !v.CanInterface() || !slices.ContainsFunc(p.private, func(i int) bool { return !v.Field(i).IsZero() }) {
		return false
	}
	exported := reflect.New(p.goType).Elem()
	for i := range v.NumField() {
		if f := exported.Field(i); f.CanSet() {
			f.Set(v.Field(i))
		}
	}
	for _, f := range p.listed { // those of unexported embedded structs
		if from, ok := f.in(v); ok && len(f.index) > 1 {
			if to, ok := f.in(exported); ok && to.CanSet() && to.IsZero() && !from.IsZero() {
				to.Set(from)
			}
		}
	}
	var with, without []byte
	if guarded(func() (err error) { with, err = jsonOf(v); return err }) != nil {
		return false
	}
	return guarded(func() (err error) { without, err = jsonOf(exported); return err }) == nil && !bytes.Equal(with, without)
}

// readMarshaled reads the value at the start of b by an unmarshaler of the type. The stored kind selects
// the unmarshaler, so every form is read. done is false if none applies.
func (p *Plan) readMarshaled(b []byte, v reflect.Value) (rest []byte, done bool, failed *fieldFailure) {
	if p.form == Nullable && !p.holdsValid(b) {
		rest, failed = p.readNullable(b, v)
		return rest, true, failed
	}
	value, rest := split(b)
	unmarshal := p.unmarshalerFor(value, v)
	if unmarshal == nil {
		return nil, false, nil
	}
	if p.kind == kindMap && v.IsNil() && p.reads != byLibrary {
		v.Set(reflect.MakeMap(p.goType))
	}
	switch err := p.withNumberLimit(value, v, unmarshal); {
	case err == nil:
	case errors.Is(err, errHugeExponent):
		return nil, true, &fieldFailure{code: space.CodeRange, detail: err.Error()}
	case p.form == JSON && isEmptyMap(value):
		v.SetZero() // releases up to 0.4.6 stored {} for such a type
	case p.reads == byKind && p.form == Default && p.coerced(value) != nil:
		return nil, false, nil // such as "12" for an integer type whose JSON is a name
	default:
		return nil, true, p.misfit(b, err)
	}
	return rest, true, nil
}

// holdsValid reports whether b starts with a type like sql.NullString as it is stored without a form.
func (p *Plan) holdsValid(b []byte) bool {
	_, ok := msgp.Field(b, p.listed[1].name)
	return ok
}

// unmarshalerFor returns the call that reads a value into v, or nil.
func (p *Plan) unmarshalerFor(value []byte, v reflect.Value) func() error {
	if !v.CanInterface() {
		return nil
	}
	to, stored := v.Addr().Interface(), msgp.KindOf(value)
	text, _, err := readText(value, stored)
	isText := err == nil
	switch {
	case p.form == JSON && (stored != msgp.Bytes || p.reads == byKind) && (stored != msgp.Ext || p.kind != kindTime):
		return func() error { return unmarshalJSON(to, value) }
	case (p.form == Text || p.form == Decimal) && stored == msgp.String, (p.form == Number || p.form == Decimal) && (stored == msgp.Int || stored == msgp.Float):
		return func() error { return unmarshalText(to, value) }
	case p.reads == byLibrary:
		return func() error { return decoderOf(value).DecodeValue(v) }
	case p.reads == byEncoder:
		return func() error { return to.(msgpack.CustomDecoder).DecodeMsgpack(decoderOf(value)) }
	case p.reads == byMsgpack:
		return func() error { return to.(msgpack.Unmarshaler).UnmarshalMsgpack(bytes.Clone(value)) }
	case p.reads == byBinary && isText && (stored == msgp.Bytes || !p.hasText || bytes.ContainsFunc(text, isBinary)):
		return func() error { return to.(encoding.BinaryUnmarshaler).UnmarshalBinary(bytes.Clone(text)) }
	case p.reads != byKind && isText, p.numeric && !p.numberKind() && (stored == msgp.Int || stored == msgp.Float):
		return func() error { return unmarshalText(to, value) }
	case p.hasJSON && p.onlyJSONReads(stored):
		return func() error { return unmarshalJSON(to, value) }
	case p.writes != byKind && p.reads != byKind && p.numberKind():
		// A number could mean the Go value or its text, such as cents or euros.
		return func() error { return errors.New("it is stored as text") }
	}
	return nil
}

// isBinary reports whether a character shows that a string holds the output of MarshalBinary, as it does
// in a field that is declared as a string.
func isBinary(r rune) bool { return unicode.IsControl(r) && !unicode.IsSpace(r) }

func (p *Plan) numberKind() bool {
	return p.kind == kindInt || p.kind == kindUint || p.kind == kindFloat
}

// onlyJSONReads reports whether a stored kind is foreign to the type's own, so that it can only be the
// type's JSON, sent through another port.
func (p *Plan) onlyJSONReads(stored msgp.Kind) bool {
	switch p.kind {
	case kindStruct, kindOpaque:
		return (stored != msgp.Map || p.writes != byKind) && stored != msgp.Array
	case kindString:
		return false
	case kindBytes, kindByteArray:
		return stored != msgp.String && stored != msgp.Bytes
	default:
		return stored == msgp.String
	}
}

// unmarshalText passes a string, bytes or a number to UnmarshalText.
func unmarshalText(to any, value []byte) error {
	var text []byte
	switch stored := msgp.KindOf(value); stored {
	case msgp.Float:
		f, _, _ := msgp.ReadFloat(value)
		text = strconv.AppendFloat(nil, f, 'f', -1, 64)
	case msgp.Int:
		text, _ = msgp.AppendJSON(nil, value)
	default:
		text, _, _ = readText(value, stored)
	}
	return to.(encoding.TextUnmarshaler).UnmarshalText(bytes.Clone(text))
}

func unmarshalJSON(to any, value []byte) error {
	text, err := msgp.AppendJSON(nil, value)
	if err != nil {
		return err
	}
	return to.(json.Unmarshaler).UnmarshalJSON(text)
}
