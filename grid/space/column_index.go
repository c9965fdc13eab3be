package space

import (
	"math"

	"github.com/spacegrid/spacegrid/grid/space/internal/pairtree"
	"github.com/spacegrid/spacegrid/grid/space/predicate"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/encoding/sqltype"
)

var encodedNull = msgp.AppendNil(nil)

// indexedColumns says how an index holds the fields that are marked as columns.
type indexedColumns struct {
	casts [MaxIndexFields]sqltype.Cast // it holds their keys
	// absentIsNull is set if the last field of an ordered index is a column. An entry without it is then held as null.
	absentIsNull bool
}

func (d *Definition) columnsIn(x Index) (columns indexedColumns) {
	for i, path := range x.Fields {
		column, sorts := d.column(path), x.Ordered && i == len(x.Fields)-1
		if sorts || column.IsFloat() || column.IsPart { // other equal values have one stored form
			columns.casts[i] = column.Cast()
		}
		columns.absentIsNull = sorts && column.NullsLast()
	}
	return columns
}

// holdsKeys reports whether the index holds anything but the stored values.
func (x *fieldIndex) holdsKeys() bool { return x.decimals != 0 || x.columns != indexedColumns{} }

// serves reports whether an ordered index has all entries of a sort by its last field, under the keys of that sort.
func (x *fieldIndex) serves(s *Sort) bool {
	return x.ordersDecimals() == s.Decimal && x.columns.casts[len(x.Fields)-1] == s.cast() && (x.columns.absentIsNull || !s.sql.NullsLast)
}

// castBound is bound for an index that holds the keys of a cast.
func (f *filter) castBound(path string, cast sqltype.Cast) (predicate.Bound, bool) {
	if v, ok := f.equal(path); ok {
		return predicate.Bound{Equal: [][]byte{cast.Key(nil, v)}}, true
	}
	if f.predicate == nil {
		return predicate.Bound{}, false
	}
	return privatePredicate.CastBound(f.predicate, path, cast)
}

// An index has null at its first place, whatever the order. A walk with nulls last reads that place as a span of its
// own, and compares its keys as if they were at the last place.

// withNullsLast splits the nulls off the spans that begin with them, and puts them after the rest.
func withNullsLast(spans []span) []span {
	split := make([]span, 0, 2*len(spans))
	for _, s := range spans {
		if s.high.hi&math.MaxUint32 == uint64(lastPlace.hi) && s.high.lo == lastPlace.lo { // no value has that place
			s.high.lo--
		}
		if isNullKey(s.low.hi, s.low.lo) && !s.point() {
			split = append(split, span{indexKey{s.low.hi, 1}, s.high})
			s.high = s.low
		}
		split = append(split, s)
	}
	return split
}

func isNullKey(hi, lo uint64) bool { return uint32(hi) == 0 && lo == 0 }

// inSortOrder returns what stands for a key of an ordered index in comparisons.
func (s *Sort) inSortOrder(t pairtree.Triple) pairtree.Triple {
	if s.sql.NullsLast && isNullKey(t[0], t[1]) {
		t[0], t[1] = t[0]|math.MaxUint32, math.MaxUint64
	}
	return t
}
