package handle

import (
	"context"
	"fmt"
	"slices"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/predicate"
	"github.com/spacegrid/spacegrid/internal/encoding/sqltype"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

// needLevelOfTypes refuses declarations that a member of an earlier release would take for unknown settings.
func (h *Handle) needLevelOfTypes(ctx context.Context, fields []space.Field) error {
	for _, f := range fields {
		if err := sqltype.Type(f.SQL).Check(); f.SQL != "" && err != nil { // a longer one could not be decoded
			return &space.Error{Code: space.CodeInvalid, Detail: fmt.Sprintf("field %s: %v", f.Path, err)}
		}
		if !sqltype.Mark(f.Column).Known() {
			return &space.Error{Code: space.CodeInvalid, Detail: fmt.Sprintf("field %s: %.64q is no kind of column", f.Path, f.Column)}
		}
	}
	switch def := (space.Definition{Fields: fields}); {
	case private.Space.HasColumns(&def):
		return h.NeedLevel(ctx, space.LevelColumns, "the mark of a column")
	case private.Space.HasSQLTypes(&def):
		return h.NeedLevel(ctx, space.LevelConstraints, "an SQL type")
	case def.HasDecimals():
		return h.NeedLevel(ctx, space.LevelDecimal, "a decimal field")
	}
	return nil
}

// StoredKey returns a key as a space stores it, which differs only if its key fields have SQL types.
func (h *Handle) StoredKey(id space.ID, key []byte) []byte {
	if def, ok := h.Router.State().SpaceByID(id); ok {
		return private.Space.StoredKey(def, key)
	}
	return key
}

// withoutDates returns the declarations of a struct without the type date. The option date is older than that type, so it
// must not alter a space or need a level.
func withoutDates(fields []space.Field) []space.Field {
	fields = slices.Clone(fields)
	for i, f := range fields {
		if sqltype.Type(f.SQL).Kind() == sqltype.Date {
			fields[i].SQL = ""
		}
	}
	return fields
}

// createdFields returns what a struct declares in a new space.
func (h *Handle) createdFields(fields []space.Field) []space.Field {
	if h.Router.State().Level < space.LevelConstraints {
		return withoutDates(fields)
	}
	return fields
}

// lacksSQLType reports whether a struct's tag asks for more than a space declares of a text field. An enum only
// gains labels, so that an earlier version of a program does not take them away. A table decides by itself.
func lacksSQLType(def *space.Definition, has, wanted space.Field) bool {
	have, want := sqltype.Type(has.SQL), sqltype.Type(wanted.SQL)
	switch {
	case want == "" || def.Source.Number != 0:
		return false
	case have.Kind() == sqltype.Enum && want.Kind() == sqltype.Enum:
		labels := slices.Collect(have.Labels())
		return slices.ContainsFunc(slices.Collect(want.Labels()), func(label string) bool { return !slices.Contains(labels, label) })
	}
	return have == "" && (has.Type == predicate.String || has.Type == predicate.Any)
}
