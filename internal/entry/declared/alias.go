package declared

import (
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/predicate"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

// resolveAliases gives the fields that an operation writes their stored names. Otherwise a writer that knows the new name
// of a field would add a second one, which no Go program reads.
func resolveAliases(def *space.Definition, op *space.Op) error {
	if len(def.Aliases) == 0 {
		return nil
	}
	op.Mutations = slices.Clone(op.Mutations)
	for i := range op.Mutations {
		op.Mutations[i].Field = private.Space.StoredName(def, op.Mutations[i].Field)
	}
	if op.Code != space.OpWrite || op.Kind != space.KindFields || !msgp.IsCanonical(op.Value) {
		return nil
	}
	for _, a := range def.Aliases {
		if _, given := msgp.Field(op.Value, a.Name); !given || private.Space.StoredName(def, a.Name) != a.Stored {
			continue
		}
		if _, both := msgp.Field(op.Value, a.Stored); both {
			return refuse(def, "give one of them", "%s and %s are names of the same field", a.Name, a.Stored)
		}
		value, err := Renamed(op.Value, map[string]string{a.Name: a.Stored})
		if err != nil {
			return refuse(def, "", "field %s: %v", a.Name, err)
		}
		op.Value = value
	}
	return nil
}

// StoredField returns the name under which entries have a field that has been renamed from was, unless that is empty. If neither
// the aliases nor the declared fields tell which name entries have, it returns was and false.
func StoredField(def *space.Definition, name, was string) (stored string, known bool) {
	if stored = private.Space.StoredName(def, name); was == "" || stored != name {
		return stored, true
	}
	if stored = private.Space.StoredName(def, was); stored != was {
		return stored, true
	}
	if private.Space.Declares(def, was) {
		return was, true
	}
	if private.Space.Declares(def, name) || slices.ContainsFunc(def.Aliases, func(a space.Alias) bool { return a.Stored == name }) {
		return name, true
	}
	return was, slices.ContainsFunc(def.Aliases, func(a space.Alias) bool { return a.Stored == was })
}

// AliasedColumns returns the stored names of those columns of a table that have an alias as their name, or nil. A column
// keeps its name if another one stands for the same field.
func AliasedColumns(def *space.Definition, columns []string) (fields map[string]string) {
	for _, a := range def.Aliases {
		rival := func(column string) bool { return column != a.Name && private.Space.StoredName(def, column) == a.Stored }
		if slices.Contains(columns, a.Name) && private.Space.StoredName(def, a.Name) == a.Stored && !slices.ContainsFunc(columns, rival) {
			if fields == nil {
				fields = map[string]string{}
			}
			fields[a.Name] = a.Stored
		}
	}
	return fields
}

// RenamedPath returns a path with another name for its first step. A malformed path is returned as it is.
func RenamedPath(path string, rename func(name string) string) string {
	steps, err := predicate.SplitPath(path)
	if err != nil || rename(steps[0]) == steps[0] {
		return path
	}
	steps[0] = rename(steps[0])
	for i := range steps {
		steps[i] = QuotedStep(steps[i])
	}
	return strings.Join(steps, ".")
}

// QuotedStep writes a name as one step of a path.
func QuotedStep(name string) string {
	if name != "" && !strings.ContainsAny(name, `."`) {
		return name
	}
	return `"` + strings.ReplaceAll(name, `"`, `""`) + `"`
}

// Renamed returns a canonical map with other names for some of its fields. No new name may be an old one too.
func Renamed(fields []byte, names map[string]string) (_ []byte, err error) {
	for from, to := range names {
		value, found := msgp.Field(fields, from)
		if !found {
			continue
		}
		if fields, err = msgp.UnsetField(nil, fields, from); err == nil {
			fields, err = msgp.SetField(nil, fields, to, value)
		}
		if err != nil {
			return nil, err
		}
	}
	return fields, nil
}
