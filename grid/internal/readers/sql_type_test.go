package readers

import (
	"slices"
	"testing"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/predicate"
)

// A space gets no SQL type by an upgrade, and keeps one that an operator has chosen. Labels follow their table.
func TestSQLTypesFollowOnlyWhereDeclared(t *testing.T) {
	t.Parallel()
	of := func(sql string) []space.Field { return []space.Field{{Path: "f", Type: predicate.String, SQL: sql}} }
	for _, c := range []struct {
		have, before, after string
		want                []space.Field
	}{
		{have: "", before: "", after: "uuid"},
		{have: "", before: "enum(a)", after: "enum(a|b)"},
		{have: "char", before: "opaque(x)", after: "opaque(y)"},
		{have: "enum(a)", before: "enum(a)", after: "enum(a|b)", want: of("enum(a|b)")},
		{have: "enum(a)", before: "enum(a)", after: "", want: of("")},
	} {
		if got := alteration(&space.Definition{Fields: of(c.have)}, of(c.before), of(c.after)).AddFields; !slices.Equal(got, c.want) {
			t.Errorf("%+v: %+v", c, got)
		}
	}
}

// A field gets no mark by an upgrade, and keeps one that an operator has chosen. Otherwise the mark follows its column.
func TestMarksFollowOnlyWhereDeclared(t *testing.T) {
	t.Parallel()
	of := func(mark string) []space.Field {
		return []space.Field{{Path: "f", Type: predicate.String, Column: mark}}
	}
	added := space.Field{Path: "g", Column: "real"}
	for _, c := range []struct {
		have, before string
		after, want  []space.Field
	}{
		{have: "", before: "", after: of("collated")},
		{have: "", before: "", after: append(of("collated"), added), want: []space.Field{{Path: "g"}}},
		{have: "plain", before: "collated", after: of("ascii")},
		{have: "collated", before: "collated", after: append(of("ascii"), added), want: append(of("ascii"), added)},
	} {
		if got := alteration(&space.Definition{Fields: of(c.have)}, of(c.before), c.after).AddFields; !slices.Equal(got, c.want) {
			t.Errorf("%+v: %+v", c, got)
		}
	}
}
