package gocodec

import (
	"reflect"
	"strconv"

	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/encoding/spelling"
)

// RefuseUnknown returns an error that names a field of b which [Unmarshal] has skipped, or nil. Unmarshal must have
// decoded b into v. What a type's own unmarshaler reads is not checked.
func RefuseUnknown(b []byte, v any) error {
	return For(reflect.TypeOf(v).Elem()).findUnknown(b).err()
}

func (p *Plan) findUnknown(b []byte) *fieldFailure {
	stored := msgp.KindOf(b)
	switch {
	case p.reads != byKind || p.form != Default:
	case p.kind == kindPointer:
		return p.elem.findUnknown(b)
	case stored == msgp.Array && p.elem != nil:
		n, rest, _ := msgp.ReadArrayHeader(b)
		for i := range n {
			if failed := p.elem.findUnknown(rest); failed != nil {
				return failed.in(strconv.Itoa(i))
			}
			_, rest = split(rest)
		}
	case stored == msgp.Map && (p.kind == kindMap || p.kind == kindStruct):
		return p.findUnknownInMap(b)
	}
	return nil
}

func (p *Plan) findUnknownInMap(b []byte) *fieldFailure {
	n, rest, _ := msgp.ReadMapHeader(b)
	for range n {
		key, value := split(rest)
		step, inner := stepOf(key), p.elem
		if p.kind == kindStruct {
			f := p.byName[step]
			if f == nil {
				return p.unknownField(step)
			}
			inner = f.plan
		}
		if failed := inner.findUnknown(value); failed != nil {
			return failed.in(step)
		}
		_, rest = split(value)
	}
	return nil
}

func (p *Plan) unknownField(name string) *fieldFailure {
	names := make([]string, len(p.listed))
	for i, f := range p.listed {
		names[i] = f.name
	}
	return invalid(spelling.Advice(name, names), "unknown field %.64q", name)
}
