package declared

import (
	"slices"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// resolveAliases gives the fields that an operation writes their stored names. Otherwise a writer that knows the new name
// of a field would add a second one, which no Go program reads.
func resolveAliases(def *space.Definition, op *space.Op) error {
	if len(def.Aliases) == 0 {
		return nil
	}
	op.Mutations = slices.Clone(op.Mutations)
	for i := range op.Mutations {
		op.Mutations[i].Field = def.StoredName(op.Mutations[i].Field)
	}
	if op.Code != space.OpWrite || op.Kind != space.KindFields || !msgp.IsCanonical(op.Value) {
		return nil
	}
	for _, a := range def.Aliases {
		if _, given := msgp.Field(op.Value, a.Name); !given || def.StoredName(a.Name) != a.Stored {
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
