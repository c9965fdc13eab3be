package gocodec

import (
	"reflect"

	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// This file is the fast path of Merge. It allocates nothing, and finds that most entries need no merge because
// the same type has written them.

// loses reports whether reading and writing the value at the start of b might give another value. If not, it
// returns what follows the value.
func (p *Plan) loses(b []byte) (rest []byte, lossy bool) {
	stored := msgp.KindOf(b)
	if stored == msgp.Nil {
		return b[1:], !p.keepsNull()
	}
	switch p = p.direct(); {
	case p.mergesAs(msgp.Array, b):
		var n int
		for n, rest, _ = msgp.ReadArrayHeader(b); n > 0 && !lossy; n-- {
			rest, lossy = p.elem.loses(rest)
		}
		return rest, lossy
	case p.mergesAs(msgp.Map, b):
		return p.losesInMap(b)
	}
	_, rest = split(b)
	if p.structural() {
		return rest, !p.admits(stored) || p.kind == kindFloat && (stored != msgp.Float || p.goType.Kind() == reflect.Float32)
	}
	return rest, p.form != Default || stored != msgp.Bytes
}

func (p *Plan) keepsNull() bool {
	return p.structural() && (p.kind == kindPointer || p.kind == kindSlice || p.kind == kindMap || p.kind == kindBytes || p.kind == kindInterface)
}

func (p *Plan) losesInMap(b []byte) (rest []byte, lossy bool) {
	n, rest, _ := msgp.ReadMapHeader(b)
	absent := 0 // fields that the type always writes
	for _, f := range p.listed {
		if !f.omitEmpty {
			absent++
		}
	}
	for next := p.sorted; n > 0 && !lossy; n-- {
		key, value := split(rest)
		part := p.elem
		if p.kind != kindMap {
			f := p.fieldAt(key, &next)
			if f == nil || f.omitEmpty && mayBeEmpty(value) {
				return nil, true
			}
			if part = f.plan; !f.omitEmpty {
				absent--
			}
		}
		rest, lossy = part.loses(value)
	}
	return rest, lossy || absent > 0
}

// mayBeEmpty reports whether omitempty might leave out the value at the start of b.
func mayBeEmpty(b []byte) bool {
	switch kind := msgp.KindOf(b); kind {
	case msgp.Bool:
		v, _, _ := msgp.ReadBool(b)
		return !v
	case msgp.Int, msgp.Float:
		v, _, _ := readNumber(b, kind)
		return v == 0
	case msgp.String, msgp.Bytes:
		v, _, _ := readText(b, kind)
		return len(v) == 0
	case msgp.Array:
		n, _, _ := msgp.ReadArrayHeader(b)
		return n == 0
	case msgp.Ext:
		v, _, _ := msgp.ReadTime(b)
		return v.IsZero()
	default:
		return true
	}
}
