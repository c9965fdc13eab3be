package grid

import (
	"bytes"
	"reflect"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/internal/msgp"
)

// plainRoom is where a value is put together, unless it is larger.
type plainRoom [4 << 10]byte

var plainRooms = sync.Pool{New: func() any { return new(plainRoom) }}

// marshalPlain returns the canonical form of a value, or nil if that is for marshalAny.
func marshalPlain(v any) []byte {
	if v == nil {
		return nil
	}
	p := plainOf(reflect.TypeOf(v))
	if p == nil {
		return nil
	}
	room := plainRooms.Get().(*plainRoom)
	defer plainRooms.Put(room)
	b := p.append(room[:0], reflect.ValueOf(v))
	if !msgp.IsCanonical(b) {
		return nil // NaN, a year beyond 9999, too deep or too large
	}
	return bytes.Clone(b)
}

func (p *plain) append(dst []byte, v reflect.Value) []byte {
	if p.nilable() && v.IsNil() {
		return msgp.AppendNil(dst)
	}
	switch p.kind {
	case plainBool:
		dst = msgp.AppendBool(dst, v.Bool())
	case plainInt:
		dst = msgp.AppendInt(dst, v.Int())
	case plainUint:
		dst = msgp.AppendUint(dst, v.Uint())
	case plainFloat:
		dst = msgp.AppendFloat(dst, v.Float())
	case plainString:
		dst = msgp.AppendString(dst, v.String())
	case plainBytes:
		dst = msgp.AppendBytes(dst, v.Bytes())
	case plainTime:
		dst = msgp.AppendTime(dst, timeIn(v))
	case plainPointer:
		dst = p.elem.append(dst, v.Elem())
	case plainSlice:
		dst = msgp.AppendArrayHeader(dst, v.Len())
		for i := range v.Len() {
			dst = p.elem.append(dst, v.Index(i))
		}
	case plainStruct:
		dst = p.appendFields(dst, v)
	}
	return dst
}

func (p *plain) nilable() bool {
	return p.kind == plainBytes || p.kind == plainPointer || p.kind == plainSlice
}

func timeIn(v reflect.Value) time.Time {
	t, _ := reflect.TypeAssert[time.Time](v)
	return t
}

func (p *plain) appendFields(dst []byte, v reflect.Value) []byte {
	n := len(p.fields)
	for i := range p.fields {
		if p.fields[i].omitted(v) {
			n--
		}
	}
	dst = msgp.AppendMapHeader(dst, n)
	for i := range p.fields {
		if f := &p.fields[i]; !f.omitted(v) {
			dst = f.append(append(dst, f.key...), v.Field(f.index))
		}
	}
	return dst
}

// omitted reports whether the field is left out of a struct.
func (f *plainField) omitted(of reflect.Value) bool {
	if !f.omitEmpty {
		return false
	}
	switch v := of.Field(f.index); f.kind {
	case plainBytes, plainSlice:
		return v.Len() == 0
	case plainTime:
		return timeIn(v).IsZero()
	default:
		return v.IsZero()
	}
}

// unmarshalPlain fills the zero value that v points to. If it returns false, that is as it
// was, and for unmarshalAny.
func unmarshalPlain(b []byte, v any) bool {
	to := reflect.ValueOf(v)
	if to.Kind() != reflect.Pointer || to.IsNil() {
		return false
	}
	p := plainOf(to.Type())
	if to = to.Elem(); p == nil || !to.IsZero() || !msgp.IsCanonical(b) {
		return false
	}
	_, ok := p.elem.read(b, to)
	if !ok {
		to.SetZero()
	}
	return ok
}

// read sets v to the canonical value at the start of b, if that is of v's own kind and fits it.
func (p *plain) read(b []byte, v reflect.Value) (rest []byte, ok bool) {
	if p.nilable() && msgp.KindOf(b) == msgp.Nil {
		return b[1:], true
	}
	switch p.kind {
	case plainPointer:
		v.Set(reflect.New(v.Type().Elem()))
		return p.elem.read(b, v.Elem())
	case plainSlice:
		return p.readElements(b, v)
	case plainStruct:
		return p.readFields(b, v)
	default:
		return p.readScalar(b, v)
	}
}

func (p *plain) readScalar(b []byte, v reflect.Value) ([]byte, bool) {
	switch p.kind {
	case plainBool:
		x, rest, err := msgp.ReadBool(b)
		v.SetBool(x)
		return rest, err == nil
	case plainInt:
		x, rest, err := msgp.ReadInt(b)
		v.SetInt(x)
		return rest, err == nil && !v.OverflowInt(x)
	case plainUint:
		x, rest, err := msgp.ReadUint(b)
		v.SetUint(x)
		return rest, err == nil && !v.OverflowUint(x)
	case plainFloat:
		x, rest, err := msgp.ReadFloat(b)
		v.SetFloat(x)
		return rest, err == nil && !v.OverflowFloat(x)
	case plainString:
		x, rest, err := msgp.ReadString(b)
		v.SetString(string(x))
		return rest, err == nil
	case plainBytes:
		x, rest, err := msgp.ReadBytes(b)
		v.SetBytes(bytes.Clone(x))
		return rest, err == nil
	default:
		x, rest, err := msgp.ReadTime(b)
		if !x.IsZero() {
			*v.Addr().Interface().(*time.Time) = time.Unix(x.Unix(), int64(x.Nanosecond()))
		}
		return rest, err == nil
	}
}

func (p *plain) readElements(b []byte, v reflect.Value) ([]byte, bool) {
	n, b, err := msgp.ReadArrayHeader(b)
	ok := err == nil
	if ok {
		v.Set(reflect.MakeSlice(v.Type(), n, n))
	}
	for i := 0; ok && i < n; i++ {
		b, ok = p.elem.read(b, v.Index(i))
	}
	return b, ok
}

// readFields walks along the stored fields and those of the struct, which have one order.
func (p *plain) readFields(b []byte, v reflect.Value) ([]byte, bool) {
	n, b, err := msgp.ReadMapHeader(b)
	ok, fields := err == nil, p.fields
	for ; ok && n > 0; n-- {
		_, value, err := msgp.ReadString(b)
		if err != nil {
			return nil, false
		}
		key := b[:len(b)-len(value)]
		for len(fields) > 0 && bytes.Compare(fields[0].key, key) < 0 {
			fields = fields[1:]
		}
		if len(fields) > 0 && bytes.Equal(fields[0].key, key) {
			b, ok = fields[0].read(value, v.Field(fields[0].index))
			fields = fields[1:]
		} else {
			b, _ = msgp.Skip(value) // it was checked
		}
	}
	return b, ok
}
