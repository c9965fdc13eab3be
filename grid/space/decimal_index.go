package space

import (
	"hash/maphash"
	"math"
	"slices"

	"github.com/spacegrid/spacegrid/grid/space/predicate"
	"github.com/spacegrid/spacegrid/internal/encoding/decimal"
	"github.com/spacegrid/spacegrid/internal/encoding/sqltype"
)

// An index holds a decimal field by its key instead of its text: see decimal.Key. Equal numbers then have
// one hash, whatever their trailing zeros or the form that they were stored in before the declaration.

// decimalFields has a bit for each field of an index that is a decimal.
type decimalFields uint8

func (set decimalFields) has(position int) bool { return set&(1<<position) != 0 }

func (d *Definition) decimalsIn(x Index) (set decimalFields) {
	for i, path := range x.Fields {
		if d.declaresDecimal(path) {
			set |= 1 << i
		}
	}
	return set
}

// ordersDecimals reports whether the last field of an ordered index is a decimal.
func (x *fieldIndex) ordersDecimals() bool { return x.Ordered && x.decimals.has(len(x.Fields)-1) }

// bound returns what a filter demands of the field at a position of the index.
func (x *fieldIndex) bound(f *filter, position int) (predicate.Bound, bool) {
	if x.decimals.has(position) {
		return f.decimalBound(x.Fields[position])
	}
	if cast := x.columns.casts[position]; cast != sqltype.NoCast && cast != sqltype.AsPart {
		return f.castBound(x.Fields[position], cast)
	}
	return f.bound(x.Fields[position])
}

// convertedKey is key for an index that has a decimal field or a column.
func (x *fieldIndex) convertedKey(seed maphash.Seed, value []byte) (indexKey, bool) {
	var h maphash.Hash
	var buffer decimal.KeyBuffer
	h.SetSeed(seed)
	for i, f := range x.Fields {
		v, ok := x.columns.casts[i].Locate(value, f)
		switch {
		case !ok && x.columns.absentIsNull && i == len(x.Fields)-1:
			v = encodedNull
		case !ok:
			return indexKey{}, false
		case x.decimals.has(i):
			v = decimal.Key(buffer[:0], v)
		default:
			v = x.columns.casts[i].Key(buffer[:0], v)
		}
		if x.Ordered && i == len(x.Fields)-1 {
			return placedKey(x.orderedHash(&h), placeOf(v)), true
		}
		hashValue(&h, v)
	}
	return indexKey{hi: h.Sum64()}, true
}

// scanLimit is that of the definition. There is none while an index on a decimal or a column is being built, because
// declaring one rebuilds the indexes that running queries rely on.
func (sp *entries) scanLimit() int {
	if sp.converts && slices.ContainsFunc(sp.indexes, func(x *fieldIndex) bool { return x.holdsKeys() && !x.built() }) {
		return math.MaxInt
	}
	return sp.def.scanLimit()
}

// sortsIndexedAsText reports whether a sort asks for the order of texts where an index has that of decimals.
// A client of an earlier release does so, and must not meet the scan limit that the index used to spare it. Nor must
// the order of an enum, whose index has that of texts. The same holds where an index has the keys of a column.
func (sp *entries) sortsIndexedAsText(s *Sort) bool {
	return !s.Decimal && slices.ContainsFunc(sp.indexes, func(x *fieldIndex) bool {
		return x.Ordered && (!x.serves(s) || s.sql.Enum != "") && x.last() == s.By
	})
}
