package structure

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// A small Redis hash is an entry of fields, and a large one is a map. These functions convert between them.

// Limits of the change of a hash, which say when it becomes a map.
const (
	SmallHash    = 512  // beyond so many fields, or 64 KiB
	WhenTooLarge = 4096 // only if an entry of fields could not hold it

	bytesPerField = 128
)

// FieldElements returns the fields of a canonical msgpack map as the elements of a [Map]. They alias it.
func FieldElements(fields []byte) (elements []Element) {
	for name, value := range msgp.EachField(fields) {
		elements = append(elements, Element{name, value})
	}
	return elements
}

// AppendFields appends the canonical msgpack map that has the elements of a [Map]. It sorts them.
func AppendFields(dst []byte, elements []Element) []byte {
	slices.SortFunc(elements, canonicalOrder)
	dst = msgp.AppendMapHeader(dst, len(elements))
	for _, x := range elements {
		dst = append(msgp.AppendString(dst, x.ID), x.Value...)
	}
	return dst
}

// canonicalOrder compares field names by their encodings, which start with the length.
func canonicalOrder(a, b Element) int {
	return cmp.Or(cmp.Compare(len(a.ID), len(b.ID)), bytes.Compare(a.ID, b.ID))
}

// Outgrown reports whether a hash with these fields is to become a map. limit is the space.Op.Limit of its change.
func Outgrown(fields []byte, limit int) bool {
	n, _, _ := msgp.ReadMapHeader(fields)
	return limit < WhenTooLarge && (n > limit || len(fields) > limit*bytesPerField)
}

// FieldsOf returns the fields that a [Get] of a map has found, as a canonical msgpack map.
func FieldsOf(q *Get, r *Result) []byte {
	var found []Element
	for i, rank := range r.Numbers {
		if rank >= 0 {
			found = append(found, Element{q.IDs[i], r.Elements[i].Value})
		}
	}
	slices.SortFunc(found, canonicalOrder)
	return AppendFields(nil, slices.CompactFunc(found, func(a, b Element) bool { return bytes.Equal(a.ID, b.ID) }))
}

// Difference returns the requests that turn some fields of a map from one state into another. Both are
// canonical msgpack maps.
func Difference(before, after []byte) (requests []Request) {
	put, remove, old := &Put{Kind: Map}, &Remove{Kind: Map}, FieldElements(before)
	for _, x := range FieldElements(after) {
		for ; len(old) > 0 && canonicalOrder(old[0], x) <= 0; old = old[1:] {
			if !bytes.Equal(old[0].ID, x.ID) {
				remove.IDs = append(remove.IDs, old[0].ID)
			}
		}
		put.Elements = append(put.Elements, x)
	}
	for _, x := range old {
		remove.IDs = append(remove.IDs, x.ID)
	}
	if len(put.Elements) > 0 {
		requests = append(requests, put)
	}
	if len(remove.IDs) > 0 {
		requests = append(requests, remove)
	}
	return requests
}

// MapOf returns the map that has the fields of a canonical msgpack map, or nil if there are none.
func MapOf(fields []byte) *Structure {
	e := Editor{s: Structure{kind: Map}}
	for _, x := range FieldElements(fields) {
		e.putElement(x)
	}
	return e.Structure()
}
