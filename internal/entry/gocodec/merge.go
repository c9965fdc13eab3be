package gocodec

import (
	"bytes"
	"iter"
	"reflect"
	"slices"

	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// Merge returns stored with the changes that a program has made to it. fresh is the encoding of a value of the
// plan's type that was read from stored. Both are canonical. At any depth, the fields that the type lacks stay,
// and so does what the program has not changed: a null does not become a zero. Absent fields are filled in. The result may
// be fresh itself.
//
// Elements of lists have no identity. One that is unchanged keeps its extra fields wherever it has
// moved; a changed one takes those of the element that was in its position, unless that has moved.
func (p *Plan) Merge(stored, fresh []byte) ([]byte, error) { return p.merge(stored, fresh, fillAbsent) }

// MergeRow is Merge for the row of a table. An absent field that is still zero stays absent, because its column has a
// default or is NULL.
func (p *Plan) MergeRow(stored, fresh []byte) ([]byte, error) {
	return p.merge(stored, fresh, keepAbsent)
}

// WithOmitted returns fresh, the encoding of the struct that pointer points to, with a top-level field that its tag has left
// out, unless stored lacks it too and it is zero. It prepares MergeRow for a field that would otherwise keep its stored value.
func (p *Plan) WithOmitted(pointer any, stored, fresh []byte, name string) ([]byte, error) {
	f := p.byName[name]
	if _, has := msgp.Field(fresh, name); has || f == nil || !f.omitEmpty || f.name != name || !p.record() {
		return fresh, nil
	}
	x, ok := f.in(reflect.ValueOf(pointer).Elem())
	if !ok {
		x = reflect.Zero(f.goType)
	}
	if _, had := msgp.Field(stored, name); !had && (!nilable(x) || x.IsNil()) {
		return fresh, nil
	}
	value, failed := f.plan.marshal(x)
	if failed != nil {
		return nil, failed.in(name).err()
	}
	return msgp.SetField(nil, fresh, name, value)
}

// absentRule says what becomes of a field that the stored value lacks and the program has left at zero.
type absentRule bool

const (
	fillAbsent absentRule = false
	keepAbsent absentRule = true
)

func (p *Plan) merge(stored, fresh []byte, absent absentRule) ([]byte, error) {
	if _, lossy := p.loses(stored); !lossy {
		return fresh, nil
	}
	merged, failed := canonical(nil, p.appendMerged(nil, stored, fresh, absent))
	return merged, failed.err()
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
	if f := p.fieldAt(key, next); f != nil {
		return f.plan
	}
	return nil
}

// fieldAt is field for an encoded key.
func (p *Plan) fieldAt(key []byte, next *[]*structField) *structField {
	name, _, _ := msgp.ReadString(key)
	return p.field(name, next)
}

func (p *Plan) appendMerged(dst, stored, fresh []byte, absent absentRule) []byte {
	switch inner := p.direct(); {
	case bytes.Equal(stored, fresh):
	case inner.mergesAs(msgp.Map, stored) && inner.mergesAs(msgp.Map, fresh):
		return inner.appendMergedMap(dst, stored, fresh, absent)
	case inner.mergesAs(msgp.Array, stored) && inner.mergesAs(msgp.Array, fresh):
		return inner.appendMergedList(dst, stored, fresh, absent)
	}
	return append(dst, p.mergedValue(stored, fresh)...)
}

func (p *Plan) appendMergedMap(dst, stored, fresh []byte, absent absentRule) []byte {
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
	next = p.sorted
	for key, value := range pairsOf(fresh) {
		part, old := p.partAt(key, &next), before[string(key)]
		if absent == keepAbsent && old == nil && p.record() && part.isZero(value) {
			continue
		}
		body, n = part.appendMerged(append(body, key...), old, value, absent), n+1
		delete(before, string(key))
	}
	for key, value := range before {
		if kept := p.keptOfOmitted([]byte(key), value, absent); kept != nil {
			body, n = append(append(body, key...), kept...), n+1
		}
	}
	return append(msgp.AppendMapHeader(dst, n), body...)
}

// keptOfOmitted returns what stays of a stored field that omitempty has left out, or nil. That is all of it if
// it was empty already, and otherwise the extra fields of a struct. An alias is only read, so it never stays.
func (p *Plan) keptOfOmitted(key, stored []byte, absent absentRule) []byte {
	at := slices.IndexFunc(p.listed, func(f *structField) bool { return bytes.Equal(f.key, key) })
	if at < 0 {
		return nil
	}
	switch f := p.listed[at]; {
	case f.omitEmpty && f.readsAsOmitted(stored) && !f.plan.direct().predatesForm(stored):
		return stored
	case f.plan.record() && msgp.KindOf(stored) == msgp.Map:
		if extra := f.plan.appendMerged(nil, stored, msgp.AppendMapHeader(nil, 0), absent); !isEmptyMap(extra) {
			return extra
		}
	}
	return nil
}

func (p *Plan) appendMergedList(dst, stored, fresh []byte, absent absentRule) []byte {
	before, after := elementsOf(stored), elementsOf(fresh)
	// Stored elements are identified by what the type sees of them.
	seen := make([]string, len(before))
	for i, element := range before {
		seen[i] = string(p.elem.recoded(element, p.elem)) // nil matches nothing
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
		dst = p.elem.appendMerged(dst, origins[i], element, absent)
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
