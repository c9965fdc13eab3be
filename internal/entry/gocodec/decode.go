package gocodec

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"reflect"
	"strconv"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/predicate"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/entry/declared"
)

// roundsToInfinity32 is the least number that no float32 is nearest to. The shortest text of the greatest one lies in between.
const roundsToInfinity32 = 0x1.ffffffp127

var errUnexported = errors.New("it is embedded, and its type is not exported")

// Unmarshal fills the value that v points to. b may come from anywhere. Fields that b lacks keep
// their values.
func Unmarshal(b []byte, v any) error {
	if err := msgp.Check(b); err != nil {
		return &space.Error{Code: space.CodeInvalid, Detail: err.Error()}
	}
	to := reflect.ValueOf(v)
	if to.Kind() != reflect.Pointer || to.IsNil() {
		return &space.Error{Code: space.CodeWrongKind, Detail: fmt.Sprintf("cannot decode into %T", v), Hint: "pass a pointer that is not nil"}
	}
	_, failed := For(to.Type().Elem()).read(b, to.Elem())
	return failed.err()
}

// read sets v to the value at the start of b, which has been checked, and returns what follows it.
func (p *Plan) read(b []byte, v reflect.Value) ([]byte, *fieldFailure) {
	stored := msgp.KindOf(b)
	if stored == msgp.Nil && p.reads != byLibrary {
		if v.CanSet() {
			v.SetZero()
		}
		return b[1:], nil
	}
	if p.reads != byKind || p.form != Default || p.hasJSON {
		if rest, done, failed := p.readMarshaled(b, v); done {
			return rest, failed
		}
	}
	switch p.kind {
	case kindPointer:
		if v.IsNil() {
			v.Set(reflect.New(p.elem.goType))
		}
		return p.elem.read(b, v.Elem())
	case kindInterface:
		return p.readInterface(b, v)
	case kindSlice, kindArray:
		return p.readElements(b, v)
	case kindMap:
		return p.readMap(b, v)
	case kindStruct, kindOpaque:
		return p.readStruct(b, v)
	case kindTime:
		if p.readDate(b, v) {
			_, rest := split(b)
			return rest, nil
		}
	}
	if rest, ok := p.readScalar(b, stored, v); ok {
		return rest, nil
	}
	value, rest := split(b)
	if converted := p.coerced(value); converted != nil {
		if _, ok := p.readScalar(converted, msgp.KindOf(converted), v); ok {
			return rest, nil
		}
	}
	return nil, p.misfit(b, nil)
}

// scalarTypes are the declared types that correspond to scalar kinds; Any for other kinds.
var scalarTypes = [kindInterface + 1]predicate.Type{
	kindBool: predicate.Bool, kindInt: predicate.Int, kindUint: predicate.Int, kindFloat: predicate.Float,
	kindString: predicate.String, kindBytes: predicate.Bytes, kindByteArray: predicate.Bytes, kindTime: predicate.Time,
}

// coerced converts a value of another kind as a declared field would, or returns nil.
func (p *Plan) coerced(value []byte) []byte {
	if p.kind == kindTime && p.goType != timeType && isEmptyMap(value) {
		return msgp.AppendTime(nil, time.Time{}) // releases up to 0.4.6 stored {} for such a type
	}
	return declared.Exactly(scalarTypes[p.kind], value)
}

func isEmptyMap(value []byte) bool {
	n, _, err := msgp.ReadMapHeader(value)
	return err == nil && n == 0
}

// readScalar sets v if the value at the start of b is of v's own kind and in its range.
func (p *Plan) readScalar(b []byte, stored msgp.Kind, v reflect.Value) (rest []byte, ok bool) {
	switch p.kind {
	case kindBool:
		x, rest, err := msgp.ReadBool(b)
		v.SetBool(x)
		return rest, err == nil
	case kindInt:
		x, rest, err := msgp.ReadInt(b)
		if ok = err == nil && !v.OverflowInt(x); ok {
			v.SetInt(x)
		}
		return rest, ok
	case kindUint:
		x, rest, err := msgp.ReadUint(b)
		if ok = err == nil && !v.OverflowUint(x); ok {
			v.SetUint(x)
		}
		return rest, ok
	case kindFloat:
		if stored == msgp.String {
			return p.readNaN(b, v)
		}
		x, rest, err := readNumber(b, stored)
		if math.Abs(x) < roundsToInfinity32 && v.OverflowFloat(x) {
			x = math.Copysign(math.MaxFloat32, x)
		}
		if ok = err == nil && !v.OverflowFloat(x); ok {
			v.SetFloat(x)
		}
		return rest, ok
	case kindString, kindBytes, kindByteArray:
		x, rest, err := readText(b, stored)
		return rest, err == nil && p.setText(v, x)
	case kindTime:
		x, rest, err := msgp.ReadTime(b)
		if err == nil {
			setTime(v, x)
		}
		return rest, err == nil
	}
	return nil, false
}

// readNumber reads a float, or an integer as the nearest float.
func readNumber(b []byte, stored msgp.Kind) (x float64, rest []byte, err error) {
	if stored != msgp.Int {
		return msgp.ReadFloat(b)
	}
	if n, rest, err := msgp.ReadInt(b); err == nil {
		return float64(n), rest, nil
	}
	n, rest, err := msgp.ReadUint(b)
	return float64(n), rest, err
}

// readText reads a string or bytes.
func readText(b []byte, stored msgp.Kind) (text, rest []byte, err error) {
	if stored == msgp.Bytes {
		return msgp.ReadBytes(b)
	}
	return msgp.ReadString(b)
}

func (p *Plan) setText(v reflect.Value, text []byte) bool {
	switch {
	case p.kind == kindString:
		v.SetString(string(text))
	case p.kind == kindBytes:
		v.SetBytes(bytes.Clone(text))
	case len(text) > v.Len():
		return false
	default:
		copy(v.Bytes(), text)
	}
	return true
}

// setTime sets v to an instant in the local zone, or to the zero time.
func setTime(v reflect.Value, t time.Time) {
	if t.IsZero() {
		v.SetZero()
		return
	}
	t = time.Unix(t.Unix(), int64(t.Nanosecond()))
	if to, ok := reflect.TypeAssert[*time.Time](v.Addr()); ok {
		*to = t
		return
	}
	v.Set(reflect.ValueOf(t).Convert(v.Type()))
}

// readInterface decodes into the pointer that an interface holds, or else sets the interface to the Go
// value that the msgpack library makes of b.
func (p *Plan) readInterface(b []byte, v reflect.Value) ([]byte, *fieldFailure) {
	if to := v.Elem(); to.Kind() == reflect.Pointer && !to.IsNil() && p.goType != errorType {
		if inner := For(to.Type().Elem()); inner.direct().kind != kindInterface { // otherwise it may point to itself
			return inner.read(b, to.Elem())
		}
	}
	value, rest := split(b)
	x, err := decoderOf(value).DecodeInterface()
	if err != nil {
		x, err = msgp.Decode(value) // the library takes no map with integer keys
	}
	if text, ok := x.(string); ok && p.goType == errorType {
		x = errors.New(text)
	}
	if err != nil || !reflect.TypeOf(x).AssignableTo(p.goType) {
		return nil, p.misfit(b, err)
	}
	v.Set(reflect.ValueOf(x))
	return rest, nil
}

func (p *Plan) readElements(b []byte, v reflect.Value) ([]byte, *fieldFailure) {
	n, rest, err := msgp.ReadArrayHeader(b)
	if err != nil || p.kind == kindArray && n > v.Len() {
		return nil, p.misfit(b, nil)
	}
	if p.kind == kindSlice {
		v.Set(reflect.MakeSlice(p.goType, n, n))
	}
	for i := range n {
		var failed *fieldFailure
		if rest, failed = p.elem.read(rest, v.Index(i)); failed != nil {
			return nil, failed.in(strconv.Itoa(i))
		}
	}
	return rest, nil
}

func (p *Plan) readMap(b []byte, v reflect.Value) ([]byte, *fieldFailure) {
	n, rest, err := msgp.ReadMapHeader(b)
	if err != nil {
		return nil, p.misfit(b, nil)
	}
	if v.IsNil() {
		v.Set(reflect.MakeMapWithSize(p.goType, n))
	}
	key, value := reflect.New(p.key.goType).Elem(), reflect.New(p.elem.goType).Elem()
	for range n {
		pair := rest
		key.SetZero()
		value.SetZero()
		var failed *fieldFailure
		if rest, failed = p.key.read(pair, key); failed == nil {
			rest, failed = p.elem.read(rest, value)
		}
		if failed == nil && !key.Comparable() {
			failed = p.key.misfit(pair, nil)
		}
		if failed != nil {
			return nil, failed.in(stepOf(pair))
		}
		v.SetMapIndex(key, value)
	}
	return rest, nil
}

func (p *Plan) readStruct(b []byte, v reflect.Value) ([]byte, *fieldFailure) {
	n, rest, err := msgp.ReadMapHeader(b)
	switch {
	case err != nil:
		return p.readUnnamed(b, v)
	case p.kind == kindOpaque && n > 0:
		return nil, p.misfit(b, nil)
	}
	next := p.sorted
	for range n {
		name, value, err := readText(rest, msgp.KindOf(rest))
		if err != nil {
			return nil, p.misfit(b, nil)
		}
		f := p.field(name, &next)
		if f == nil {
			_, rest = split(value)
			continue
		}
		var failed *fieldFailure
		if rest, failed = f.read(value, v); failed != nil {
			return nil, failed
		}
	}
	return rest, nil
}

// field returns the field of a stored name, or nil. Stored fields usually come in the order of next,
// which saves the lookup.
func (p *Plan) field(name []byte, next *[]*structField) *structField {
	if fields := *next; len(fields) > 0 && fields[0].name == string(name) && len(p.byName) == len(p.listed) {
		*next = fields[1:]
		return fields[0]
	}
	return p.byName[string(name)]
}

// read sets the field of the struct v.
func (f *structField) read(b []byte, v reflect.Value) ([]byte, *fieldFailure) {
	x, ok := f.allocated(v)
	switch {
	case !ok && msgp.KindOf(b) == msgp.Nil:
		return b[1:], nil
	case !ok:
		return nil, f.plan.misfit(b, errUnexported).in(f.name)
	}
	rest, failed := f.plan.read(b, x)
	if failed != nil {
		return nil, failed.in(f.name)
	}
	return rest, nil
}

// readUnnamed reads a struct from what is not a map: a type like sql.NullString from its value, any other
// from a list of all its fields.
func (p *Plan) readUnnamed(b []byte, v reflect.Value) ([]byte, *fieldFailure) {
	if p.sqlNull() {
		return p.readNullable(b, v)
	}
	n, rest, err := msgp.ReadArrayHeader(b)
	if err != nil || n != 0 && n != len(p.listed) {
		return nil, p.misfit(b, nil)
	}
	for _, f := range p.listed[:n] {
		var failed *fieldFailure
		if rest, failed = f.read(rest, v); failed != nil {
			return nil, failed
		}
	}
	return rest, nil
}

func (p *Plan) readNullable(b []byte, v reflect.Value) ([]byte, *fieldFailure) {
	rest, failed := p.listed[0].plan.read(b, v.Field(0))
	v.Field(1).SetBool(failed == nil)
	return rest, failed
}
