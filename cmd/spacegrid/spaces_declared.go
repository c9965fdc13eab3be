package main

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/predicate"
	"github.com/spacegrid/spacegrid/internal/encoding/sqltype"
)

// typeTests are conditions that hold for exactly the values that filters compare with a type. @ is the field.
var typeTests = map[predicate.Type]string{
	predicate.Bool:    "@ in (true, false)",
	predicate.Int:     "@ >= float '-Inf'",
	predicate.Float:   "@ >= float '-Inf'",
	predicate.Number:  "@ >= float '-Inf'",
	predicate.String:  "@ >= ''",
	predicate.Bytes:   "@ >= x''",
	predicate.Time:    "@ >= ts '0000-01-01T00:00:00Z'",
	predicate.Decimal: "decimal(@) is not null",
	predicate.List:    "@ contains 0 or @ not contains 0",
}

// sqlTypeTests are typeTests for SQL types. They go by patterns, which compare text as it is stored.
var sqlTypeTests = map[sqltype.Kind]string{
	sqltype.Date:      "@ like '____-__-__' or @ like '%infinity' or @ like '% BC'",
	sqltype.TimeOfDay: "@ like '__:__:__' or @ like '__:__:__.%' and @ not like '%0'",
	sqltype.UUID: "@ like '________-____-____-____-____________' and " +
		"not (@ like '%A%' or @ like '%B%' or @ like '%C%' or @ like '%D%' or @ like '%E%' or @ like '%F%')",
	sqltype.Char:      "@ not like '% '",
	sqltype.Enum:      "@ in ?",
	sqltype.Opaque:    "@ is not null",
	sqltype.Unordered: "@ is not null",
	sqltype.List:      "@ is not null",
}

// typeTest returns the condition that the values of a field's type meet, or "". A column refuses some of the usual ones.
func typeTest(f space.Field) string {
	kind := sqltype.Type(f.SQL).Kind()
	switch column := (sqltype.Column{Mark: sqltype.Mark(f.Column)}); {
	case f.Column == "":
	case !column.Comparable():
		return ""
	case f.Type == predicate.String && (kind == sqltype.None || kind == sqltype.Char):
		return "@ like '%'"
	case f.Type == predicate.Time:
		return "@ >= ts '2000-01-01T00:00:00Z' or @ < ts '2000-01-01T00:00:00Z'"
	}
	return cmp.Or(sqlTypeTests[kind], typeTests[f.Type])
}

// noteOtherTypes counts the entries that hold another type in a field that has just been declared. They stay
// as they are, and filters miss them. The space is altered already, so a failure to count is only a note.
func (a *app) noteOtherTypes(ctx context.Context, g *grid.Grid, name string, fields []space.Field) {
	for _, f := range fields {
		set, err := predicate.IsNull(f.Path)
		test := typeTest(f)
		if test == "" || err != nil {
			continue
		}
		path := strings.TrimSuffix(set.String(), " is null") // quoted as a condition needs it
		var args []any
		if t := sqltype.Type(f.SQL); t.Kind() == sqltype.Enum {
			args = []any{slices.Collect(t.Labels())}
		}
		var all, fitting int64
		if all, err = g.Count(ctx, name, grid.Where(path+" is not null")); err == nil && all > 0 {
			fitting, err = g.Count(ctx, name, grid.Where(strings.ReplaceAll(test, "@", path), args...))
		}
		switch {
		case err != nil:
			a.Notef("the space is altered, but its entries were not checked against the type of %s: %v", cli.Printable(f.Path), err)
		case fitting < all:
			a.Notef("%d of %d entries hold another type than %s in %s: filters miss them until they are written again", all-fitting, all, f.TypeName(), cli.Printable(f.Path))
		}
	}
}
