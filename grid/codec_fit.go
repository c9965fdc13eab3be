package grid

import (
	"bytes"
	"cmp"
	"encoding"
	"encoding/binary"
	"fmt"
	"maps"
	"math"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/vmihailenco/msgpack/v5"
	"github.com/vmihailenco/msgpack/v5/msgpcode"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/msgp"
)

// fit says which numbers of a stored value are to be compared with the Go type that
// they are read into. The decoder does not do it: it keeps the low bits of an integer
// that is too large, and reads no float of 64 bits, as all stored ones are, into a
// float32. A nil fit has nothing to compare.
//
// It follows the decoder's rules for names and embedded structs.
type fit struct {
	goType    reflect.Type // never a pointer
	care      care
	fields    map[string]*fit // of a struct, by stored name
	key, elem *fit            // of a map, slice or array
}

// care is how closely a stored value has to be looked at.
type care uint8

const (
	careless   care = iota
	careHuge        // only an integer beyond int64 can be misread
	careAlways      // any number can
)

// fits are the fits of the types that were read so far. That of a type never changes.
var fits sync.Map // reflect.Type → *fit

// fitOf returns the fit of a type.
func fitOf(t reflect.Type) *fit {
	if t == nil {
		return nil
	}
	if f, ok := fits.Load(t); ok {
		return f.(*fit)
	}
	types := fitter{}
	f := types.fit(t)
	types.prune()
	if f.care == careless {
		f = nil
	}
	fits.Store(t, f)
	return f
}

// fitter has the fits of a type and of all that it consists of. A type may contain
// itself.
type fitter map[reflect.Type]*fit

func (types fitter) fit(t reflect.Type) *fit {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if f, ok := types[t]; ok {
		return f
	}
	f := &fit{goType: t}
	types[t] = f
	if decodesItself(t) {
		return f
	}
	switch t.Kind() {
	case reflect.Int, reflect.Int64, reflect.Float64:
		f.care = careHuge
		if t.Bits() < 64 {
			f.care = careAlways
		}
	case reflect.Int8, reflect.Int16, reflect.Int32, reflect.Float32,
		reflect.Uint, reflect.Uint8, reflect.Uint16, reflect.Uint32, reflect.Uint64:
		f.care = careAlways
	case reflect.Slice, reflect.Array:
		if t.Elem().Kind() != reflect.Uint8 { // otherwise it is stored as bytes
			f.elem = types.fit(t.Elem())
		}
	case reflect.Map:
		f.key, f.elem = types.fit(t.Key()), types.fit(t.Elem())
	case reflect.Struct:
		f.fields = types.fields(t)
	}
	return f
}

// fields returns the fits of a struct's fields by their stored names.
func (types fitter) fields(t reflect.Type) map[string]*fit {
	fields := map[string]*fit{}
	for x := range t.Fields() {
		tag := cmp.Or(x.Tag.Get("msgpack"), x.Tag.Get(tagName))
		name, _, _ := strings.Cut(tag, ",")
		if name == "-" || !x.IsExported() && !x.Anonymous {
			continue
		}
		f := types.fit(x.Type)
		if x.Anonymous && !overlap(fields, f.fields) {
			maps.Copy(fields, f.fields)
		}
		fields[cmp.Or(name, x.Name)] = f
	}
	return fields
}

func overlap(a, b map[string]*fit) bool {
	for name := range b {
		if _, ok := a[name]; ok {
			return true
		}
	}
	return false
}

// prune gives each fit the care that its parts need, and drops parts that need none.
func (types fitter) prune() {
	needs := map[*fit]care{nil: careless}
	for _, f := range types {
		needs[f] = f.need(map[*fit]bool{})
	}
	for _, f := range types {
		f.care = needs[f]
		if needs[f.key] == careless {
			f.key = nil
		}
		if needs[f.elem] == careless {
			f.elem = nil
		}
		maps.DeleteFunc(f.fields, func(_ string, x *fit) bool { return needs[x] == careless })
	}
}

// need returns the greatest care of a fit and its parts, but those seen already.
func (f *fit) need(seen map[*fit]bool) care {
	if f == nil || seen[f] {
		return careless
	}
	seen[f] = true
	most := max(f.care, f.key.need(seen), f.elem.need(seen))
	for _, x := range f.fields {
		most = max(most, x.need(seen))
	}
	return most
}

// decoders are the interfaces by which a type decides itself how it is read.
var decoders = [...]reflect.Type{
	reflect.TypeFor[msgpack.CustomDecoder](), reflect.TypeFor[msgpack.Unmarshaler](),
	reflect.TypeFor[encoding.BinaryUnmarshaler](), reflect.TypeFor[encoding.TextUnmarshaler](),
}

func decodesItself(t reflect.Type) bool { return implementsAny(t, decoders[:]) }

// fitted returns a checked value as the decoder has to be given it to fill a Go value
// of a type. It is ErrWrongKind if a number does not fit its field.
func fitted(b []byte, t reflect.Type) ([]byte, error) {
	f := fitOf(t)
	if f == nil || f.care == careHuge && bytes.IndexByte(b, msgpcode.Uint64) < 0 {
		return b, nil
	}
	w := fitting{src: b}
	if _, bad := w.value(f, b); bad != nil {
		return nil, bad.err()
	}
	if w.done == 0 {
		return b, nil
	}
	return append(w.dst, b[w.done:]...), nil
}

// fitting is the walk over one value.
type fitting struct {
	src, dst []byte
	done     int // so much of src is in dst
}

// misfit is a number that does not fit.
type misfit struct {
	path   []string // from the number outwards
	number any
	goType reflect.Type
}

func (m *misfit) in(step string) *misfit {
	m.path = append(m.path, step)
	return m
}

func (m *misfit) err() error {
	detail := fmt.Sprintf("%v does not fit %s", m.number, m.goType)
	if len(m.path) > 0 {
		slices.Reverse(m.path)
		detail = fmt.Sprintf("field %q: %s", strings.Join(m.path, "."), detail)
	}
	return &space.Error{Code: space.CodeWrongKind, Detail: detail, Hint: "use a Go type that holds what is stored"}
}

// value looks at the value at the start of b and returns what is behind it.
func (w *fitting) value(f *fit, b []byte) (rest []byte, bad *misfit) {
	rest, kind := b, msgp.KindOf(b)
	switch {
	case f == nil:
	case kind == msgp.Map && (f.fields != nil || f.key != nil || f.elem != nil):
		return w.pairs(f, b)
	case kind == msgp.Array && f.elem != nil:
		return w.elements(f, b)
	case kind == msgp.Int:
		bad = w.integer(f, b)
	case kind == msgp.Float && f.goType.Kind() == reflect.Float32:
		x, _, _ := msgp.ReadFloat(b)
		bad = w.float(f, b, x)
	}
	rest, _ = msgp.Skip(rest) // it was checked
	return rest, bad
}

func (w *fitting) pairs(f *fit, b []byte) (rest []byte, bad *misfit) {
	n, rest, _ := msgp.ReadMapHeader(b)
	for range n {
		key, value := rest, f.elem
		name, _, err := msgp.ReadString(key)
		if f.fields != nil && err == nil {
			value = f.fields[string(name)]
		}
		if rest, bad = w.value(f.key, rest); bad == nil {
			rest, bad = w.value(value, rest)
		}
		if bad != nil {
			return nil, bad.in(keyText(key))
		}
	}
	return rest, nil
}

// keyText returns the key of a map as a step of a path.
func keyText(b []byte) string {
	if name, _, err := msgp.ReadString(b); err == nil {
		return string(name)
	}
	return fmt.Sprint(number(b))
}

func (w *fitting) elements(f *fit, b []byte) (rest []byte, bad *misfit) {
	n, rest, _ := msgp.ReadArrayHeader(b)
	for i := range n {
		if rest, bad = w.value(f.elem, rest); bad != nil {
			return nil, bad.in(strconv.Itoa(i))
		}
	}
	return rest, nil
}

// number returns an integer as an int64, or a uint64 if it is beyond that.
func number(b []byte) any {
	if x, _, err := msgp.ReadInt(b); err == nil {
		return x
	}
	x, _, _ := msgp.ReadUint(b)
	return x
}

func (w *fitting) integer(f *fit, b []byte) *misfit {
	ok := true
	switch f.goType.Kind() {
	case reflect.Int, reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64:
		x, _, err := msgp.ReadInt(b)
		ok = err == nil && !f.goType.OverflowInt(x)
	case reflect.Uint, reflect.Uint8, reflect.Uint16, reflect.Uint32, reflect.Uint64:
		x, _, err := msgp.ReadUint(b)
		ok = err == nil && !f.goType.OverflowUint(x)
	case reflect.Float32, reflect.Float64:
		// The decoder takes a huge one for a negative one.
		if x, _, err := msgp.ReadUint(b); err == nil && x > math.MaxInt64 {
			return w.float(f, b, float64(x))
		}
	}
	if !ok {
		return &misfit{number: number(b), goType: f.goType}
	}
	return nil
}

// float gives the decoder x instead of the number at the start of b, in the width of
// the Go type. A float32 gets the nearest one that it has.
func (w *fitting) float(f *fit, b []byte, x float64) *misfit {
	if f.goType.OverflowFloat(x) {
		return &misfit{number: x, goType: f.goType}
	}
	rest, _ := msgp.Skip(b)
	w.dst = append(w.dst, w.src[w.done:len(w.src)-len(b)]...)
	w.done = len(w.src) - len(rest)
	if f.goType.Kind() == reflect.Float32 {
		w.dst = binary.BigEndian.AppendUint32(append(w.dst, msgpcode.Float), math.Float32bits(float32(x)))
		return nil
	}
	w.dst = msgp.AppendFloat(w.dst, x)
	return nil
}
