package gocodec

import (
	"bytes"
	"iter"
	"reflect"

	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// Merge returns fresh, the encoding of a value of the plan's type, with the fields of stored that the
// type lacks, at any depth. Both are canonical. It returns fresh itself if there are no such fields.
//
// Elements of lists have no identity. One that is unchanged keeps its extra fields wherever it has
// moved; a changed one takes those of the element that was in its position, unless that has moved.
func (p *Plan) Merge(stored, fresh []byte) ([]byte, error) {
	if _, extra := p.hasExtra(stored); !extra {
		return fresh, nil
	}
	merged, failed := canonical(nil, p.appendMerged(nil, stored, fresh))
	return merged, failed.err()
}

// hasExtra reports whether the value at the start of b has a field that the type lacks. If not, it
// returns what follows the value.
func (p *Plan) hasExtra(b []byte) (rest []byte, extra bool) {
	p = p.direct()
	var n int
	switch {
	case p.mergesAs(msgp.Array, b):
		n, rest, _ = msgp.ReadArrayHeader(b)
		for ; n > 0 && !extra; n-- {
			rest, extra = p.elem.hasExtra(rest)
		}
	case p.mergesAs(msgp.Map, b):
		n, rest, _ = msgp.ReadMapHeader(b)
		for next := p.sorted; n > 0 && !extra; n-- {
			key, value := split(rest)
			part := p.partAt(key, &next)
			if part == nil {
				return nil, true
			}
			rest, extra = part.hasExtra(value)
		}
	default:
		_, rest = split(b)
	}
	return rest, extra
}

// mergesAs reports whether both the type and the value at the start of b are containers of a kind.
func (p *Plan) mergesAs(kind msgp.Kind, b []byte) bool {
	if msgp.KindOf(b) != kind || !p.structural() || p.reads != byKind {
		return false
	}
	if kind == msgp.Array {
		return p.kind == kindSlice || p.kind == kindArray
	}
	return p.kind == kindMap || p.record()
}

// partAt returns the plan of the value under an encoded key of a map or a struct, nil if the struct
// has no such field. next is as for field.
func (p *Plan) partAt(key []byte, next *[]*structField) *Plan {
	if p.kind == kindMap {
		return p.elem
	}
	name, _, _ := msgp.ReadString(key)
	if f := p.field(name, next); f != nil {
		return f.plan
	}
	return nil
}

func (p *Plan) appendMerged(dst, stored, fresh []byte) []byte {
	p = p.direct()
	switch {
	case p.mergesAs(msgp.Map, stored) && p.mergesAs(msgp.Map, fresh):
		return p.appendMergedMap(dst, stored, fresh)
	case p.mergesAs(msgp.Array, stored) && p.mergesAs(msgp.Array, fresh):
		return p.appendMergedList(dst, stored, fresh)
	}
	return append(dst, fresh...)
}

func (p *Plan) appendMergedMap(dst, stored, fresh []byte) []byte {
	before := map[string][]byte{}
	var body []byte
	n, next := 0, p.sorted
	for key, value := range pairsOf(stored) {
		if p.partAt(key, &next) == nil {
			body, n = append(append(body, key...), value...), n+1
		} else {
			before[string(key)] = value
		}
	}
	for key, value := range pairsOf(fresh) {
		body, n = p.partAt(key, &next).appendMerged(append(body, key...), before[string(key)], value), n+1
		delete(before, string(key))
	}
	// omitempty leaves out a struct whose own fields are empty; its extra fields stay.
	for key, value := range before {
		if part := p.partAt([]byte(key), &next); p.record() && part.record() && p.stores([]byte(key)) {
			if extra := part.appendMerged(nil, value, msgp.AppendMapHeader(nil, 0)); !isEmptyMap(extra) {
				body, n = append(append(body, key...), extra...), n+1
			}
		}
	}
	return append(msgp.AppendMapHeader(dst, n), body...)
}

// stores reports whether the struct writes a field under an encoded key, rather than only reading it
// as an alias.
func (p *Plan) stores(key []byte) bool {
	for _, f := range p.listed {
		if bytes.Equal(f.key, key) {
			return true
		}
	}
	return false
}

func (p *Plan) appendMergedList(dst, stored, fresh []byte) []byte {
	before, after := elementsOf(stored), elementsOf(fresh)
	// Stored elements are identified by what the type sees of them.
	seen := make([]string, len(before))
	for i, element := range before {
		v := reflect.New(p.elem.goType).Elem()
		if _, failed := p.elem.read(element, v); failed == nil {
			known, _ := p.elem.marshal(v) // nil matches nothing
			seen[i] = string(known)
		}
	}
	origins := make([][]byte, len(after))
	moved := map[string][]int{}
	for i := range before {
		if i < len(after) && seen[i] == string(after[i]) {
			origins[i], before[i] = before[i], nil
		} else {
			moved[seen[i]] = append(moved[seen[i]], i)
		}
	}
	for i, element := range after {
		if from := moved[string(element)]; origins[i] == nil && len(from) > 0 {
			origins[i], before[from[0]], moved[string(element)] = before[from[0]], nil, from[1:]
		}
	}
	dst = msgp.AppendArrayHeader(dst, len(after))
	for i, element := range after {
		if origins[i] == nil && i < len(before) {
			origins[i] = before[i]
		}
		dst = p.elem.appendMerged(dst, origins[i], element)
	}
	return dst
}

// pairsOf yields the encoded keys and values of a map that has been checked.
func pairsOf(m []byte) iter.Seq2[[]byte, []byte] {
	return func(yield func(key, value []byte) bool) {
		n, rest, _ := msgp.ReadMapHeader(m)
		for range n {
			var key, value []byte
			key, rest = split(rest)
			if value, rest = split(rest); !yield(key, value) {
				return
			}
		}
	}
}

// elementsOf returns the encoded elements of a list that has been checked.
func elementsOf(list []byte) [][]byte {
	n, rest, _ := msgp.ReadArrayHeader(list)
	elements := make([][]byte, n)
	for i := range elements {
		elements[i], rest = split(rest)
	}
	return elements
}
