package gocodec

import (
	"bytes"
	"fmt"
	"math"
	"reflect"
	"strconv"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// The range of a timestamp in Unix seconds: the years 0 to 9999.
const (
	minInstant = -62167219200
	maxInstant = 253402300799
)

// scratchBuffer is where a value is assembled, unless it is larger.
type scratchBuffer [4 << 10]byte

var scratchBuffers = sync.Pool{New: func() any { return new(scratchBuffer) }}

// Marshal returns the canonical form of a value.
func Marshal(v any) ([]byte, error) {
	if v == nil {
		return msgp.AppendNil(nil), nil
	}
	b, failed := For(reflect.TypeOf(v)).marshal(reflect.ValueOf(v))
	return b, failed.err()
}

func (p *Plan) marshal(v reflect.Value) ([]byte, *fieldFailure) {
	scratch := scratchBuffers.Get().(*scratchBuffer)
	defer scratchBuffers.Put(scratch)
	b, failed := p.append(scratch[:0], v, 0)
	switch {
	case failed != nil:
		return nil, failed
	case msgp.IsCanonical(b):
		return bytes.Clone(b), nil
	}
	return canonical(nil, b) // Go maps are appended in any order
}

func canonical(dst, b []byte) ([]byte, *fieldFailure) {
	dst, err := msgp.Canonical(dst, b)
	if err != nil {
		return nil, unstorable(err)
	}
	return dst, nil
}

// append appends v, which lies inside of depth containers.
func (p *Plan) append(dst []byte, v reflect.Value, depth int) ([]byte, *fieldFailure) {
	if !p.structural() {
		return p.appendMarshaled(dst, v, depth)
	}
	switch p.kind {
	case kindBool:
		return msgp.AppendBool(dst, v.Bool()), nil
	case kindInt:
		return msgp.AppendInt(dst, v.Int()), nil
	case kindUint:
		return msgp.AppendUint(dst, v.Uint()), nil
	case kindFloat:
		if math.IsNaN(v.Float()) && p.ofColumn {
			return msgp.AppendString(dst, notANumber), nil
		} else if math.IsNaN(v.Float()) {
			return nil, unstorable(msgp.ErrNaN)
		}
		return msgp.AppendFloat(dst, v.Float()), nil
	case kindString:
		if v.Len() > msgp.MaxValue-len(dst) {
			return nil, unstorable(msgp.ErrTooLarge)
		}
		return msgp.AppendString(dst, v.String()), nil
	case kindBytes:
		return appendBytes(dst, v.Bytes())
	case kindByteArray:
		return appendBytes(dst, addressable(v).Bytes())
	case kindTime:
		return appendTime(dst, timeIn(v))
	case kindPointer, kindInterface:
		return p.appendIndirect(dst, v, depth)
	case kindOpaque:
		if !v.IsZero() {
			return nil, p.hiddenData()
		}
		return msgp.AppendMapHeader(dst, 0), nil
	case kindUnsupported:
		return nil, invalid("tag the field `grid:\"-\"`", "a value of type %s cannot be stored", p.goType)
	default:
		return p.appendContainer(dst, v, depth)
	}
}

func appendBytes(dst, b []byte) ([]byte, *fieldFailure) {
	switch {
	case b == nil:
		return msgp.AppendNil(dst), nil
	case len(b) > msgp.MaxValue-len(dst):
		return nil, unstorable(msgp.ErrTooLarge)
	}
	return msgp.AppendBytes(dst, b), nil
}

func appendTime(dst []byte, t time.Time) ([]byte, *fieldFailure) {
	if seconds := t.Unix(); seconds < minInstant || seconds > maxInstant {
		return nil, unstorable(fmt.Errorf("%w: year %d", msgp.ErrRange, t.UTC().Year()))
	}
	return msgp.AppendTime(dst, t), nil
}

func timeIn(v reflect.Value) time.Time {
	if v.Type() != timeType {
		v = v.Convert(timeType)
	}
	t, _ := reflect.TypeAssert[time.Time](v)
	return t
}

// addressable returns v, or a copy of it that has an address.
func addressable(v reflect.Value) reflect.Value {
	if v.CanAddr() {
		return v
	}
	c := reflect.New(v.Type()).Elem()
	c.Set(v)
	return c
}

// appendIndirect follows pointers and interfaces in a bounded loop: they can form a cycle without any
// container in it.
func (p *Plan) appendIndirect(dst []byte, v reflect.Value, depth int) ([]byte, *fieldFailure) {
	for range msgp.MaxDepth {
		switch {
		case v.IsNil():
			return msgp.AppendNil(dst), nil
		case p.kind == kindPointer:
			p = p.elem
		case p.goType == errorType:
			return msgp.AppendString(dst, v.Interface().(error).Error()), nil
		default:
			p = For(v.Elem().Type())
		}
		if v = v.Elem(); !p.structural() || p.kind != kindPointer && p.kind != kindInterface {
			return p.append(dst, v, depth)
		}
	}
	return nil, unstorable(msgp.ErrTooDeep)
}

// appendContainer appends a slice, an array, a map or a struct. The bound on depth ends cycles; the
// bound on size ends values that share their parts many times over.
func (p *Plan) appendContainer(dst []byte, v reflect.Value, depth int) ([]byte, *fieldFailure) {
	switch {
	case (p.kind == kindSlice || p.kind == kindMap) && v.IsNil():
		return msgp.AppendNil(dst), nil
	case depth >= msgp.MaxDepth:
		return nil, unstorable(msgp.ErrTooDeep)
	case len(dst) > msgp.MaxValue, p.kind != kindStruct && v.Len() > msgp.MaxValue:
		return nil, unstorable(msgp.ErrTooLarge)
	case p.kind == kindStruct:
		return p.appendStruct(dst, v, depth)
	case p.kind == kindMap:
		return p.appendMap(dst, v, depth)
	}
	dst = msgp.AppendArrayHeader(dst, v.Len())
	for i := range v.Len() {
		var failed *fieldFailure
		if dst, failed = p.elem.append(dst, v.Index(i), depth+1); failed != nil {
			return nil, failed.in(strconv.Itoa(i))
		}
	}
	return dst, nil
}

func (p *Plan) appendMap(dst []byte, v reflect.Value, depth int) ([]byte, *fieldFailure) {
	dst = msgp.AppendMapHeader(dst, v.Len())
	for key, value := range v.Seq2() {
		keyed, failed := p.key.append(dst, key, depth+1)
		if failed != nil {
			return nil, failed
		}
		encoded := keyed[len(dst):]
		if k := msgp.KindOf(encoded); k != msgp.String && k != msgp.Int {
			return nil, unstorable(fmt.Errorf("%w: Go type %s", msgp.ErrKey, p.key.goType))
		}
		if dst, failed = p.elem.append(keyed, value, depth+1); failed != nil {
			return nil, failed.in(stepOf(encoded))
		}
	}
	return dst, nil
}

func (p *Plan) appendStruct(dst []byte, v reflect.Value, depth int) ([]byte, *fieldFailure) {
	fields := p.sorted
	if p.asArray {
		fields, dst = p.listed, msgp.AppendArrayHeader(dst, len(p.listed))
	} else {
		dst = msgp.AppendMapHeader(dst, p.countStored(v, depth))
	}
	for _, f := range fields {
		if !p.asArray {
			if p.omits && p.omitted(f, v, depth) {
				continue
			}
			dst = append(dst, f.key...)
		}
		var failed *fieldFailure
		if x, ok := f.in(v); !ok {
			dst = msgp.AppendNil(dst)
		} else if dst, failed = f.plan.append(dst, x, depth+1); failed != nil {
			return nil, failed.in(f.name)
		}
	}
	if p.hasJSON && depth > 0 && p.jsonShowsPrivateData(v) {
		return nil, invalid("give the field the tag option json", "%s has data in unexported fields, which only its MarshalJSON writes", p.goType)
	}
	return dst, nil
}

// countStored returns how many fields of the struct v are not omitted.
func (p *Plan) countStored(v reflect.Value, depth int) int {
	n := len(p.listed)
	if p.omits {
		for _, f := range p.listed {
			if p.omitted(f, v, depth) {
				n--
			}
		}
	}
	return n
}
