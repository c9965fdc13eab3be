package declared

import (
	"bytes"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/predicate"
	"github.com/spacegrid/spacegrid/internal/encoding/compositekey"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/encoding/sqltype"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

// A key of several fields has one spelling: that of the fields' values in their declared types. Otherwise two entries
// could stand for one row.

// SpellKey returns the key that the named top-level fields of a value spell, without a {tag}. It fails with
// CodeInvalid if one of them is absent or cannot be a part of a key.
func SpellKey(def *space.Definition, names []string, fields []byte) ([]byte, error) {
	return joinParts(def, names, fields, keyPart)
}

// SpellUntypedKey is SpellKey for values that are not converted to declared types. owner names the value in errors.
func SpellUntypedKey(owner string, names []string, fields []byte) ([]byte, error) {
	return joinParts(&space.Definition{Name: owner}, names, fields, untypedPart)
}

func joinParts(def *space.Definition, names []string, fields []byte, part func(*space.Definition, string, []byte) ([]byte, error)) ([]byte, error) {
	parts := make([][]byte, len(names))
	for i, name := range names {
		v, ok := msgp.Field(fields, name)
		if !ok || msgp.KindOf(v) == msgp.Nil {
			return nil, refuseValue(def, "give all of "+strings.Join(names, ", "), "the entry has no field %q, which is a part of its key", name)
		}
		var err error
		if parts[i], err = part(def, name, v); err != nil {
			return nil, err
		}
	}
	return compositekey.Join(parts), nil
}

// KeyFromFields returns the key for a write that names none, in a space with KeyFields. It fails as SpellKey does.
func KeyFromFields(def *space.Definition, fields []byte) ([]byte, error) {
	key, err := SpellKey(def, def.KeyFields, fields)
	return Route(def, key, fields), err
}

// keyPart returns how the value of a key field is spelled in the key.
func keyPart(def *space.Definition, name string, v []byte) ([]byte, error) {
	v, err := inDeclaredType(def, name, v)
	if err != nil {
		return nil, err
	}
	if def.Source.Number != 0 { // as the row of a table has it
		v = sqltype.InMicroseconds(v)
	}
	return untypedPart(def, name, v)
}

func untypedPart(def *space.Definition, name string, v []byte) ([]byte, error) {
	if kind := msgp.KindOf(v); kind != msgp.Array && kind != msgp.Map { // not worth decoding
		if part, ok := compositekey.Part(v); ok {
			return part, nil
		}
	}
	return nil, refuseValue(def, "a part of a key is text, bytes, an integer, a boolean or a time", "the key field %s cannot hold %s", name, excerpt(v))
}

// inDeclaredType returns the value that a write of v to a top-level field stores.
func inDeclaredType(def *space.Definition, name string, v []byte) ([]byte, error) {
	i := slices.IndexFunc(def.Fields, func(f space.Field) bool { return f.Path == name })
	if i < 0 {
		return v, nil
	}
	if t := def.Fields[i].Type; t == predicate.Int && admits(t, v) {
		return v, nil
	}
	alone := space.Definition{Name: def.Name, Shape: space.ShapeFields, Fields: def.Fields[i : i+1]}
	fields, err := Value(&alone, []byte(name), space.KindFields, append(msgp.AppendString(msgp.AppendMapHeader(nil, 1), name), v...))
	v, _ = msgp.Field(fields, name)
	return v, err
}

// splitKey returns the part of a key for each of def.KeyFields.
func splitKey(def *space.Definition, key []byte) ([][]byte, error) {
	own := ownPart(def, key)
	parts := compositekey.Split(own)
	if len(parts) != len(def.KeyFields) || !bytes.Equal(compositekey.Join(parts), own) {
		return nil, refuseValue(def, `separate their values by colons, and write \: and \\ for those characters in a value`,
			"the key %q does not spell the key fields %s", key, strings.Join(def.KeyFields, ", "))
	}
	return parts, nil
}

// withKeyFields is withKey for a space with KeyFields.
func withKeyFields(def *space.Definition, key, fields []byte) ([]byte, error) {
	if !msgp.IsCanonical(fields) {
		return fields, nil
	}
	spelled, _ := SpellKey(def, def.KeyFields, fields) // the loop below finds the cause
	if spelled != nil && (bytes.Equal(spelled, ownPart(def, key)) || bytes.Equal(spelled, ownPart(def, space.OriginalKey(key)))) {
		return fields, nil
	}
	parts, err := splitKey(def, key)
	if err != nil {
		return nil, err
	}
	for i, name := range def.KeyFields {
		v, ok := msgp.Field(fields, name)
		if ok && msgp.KindOf(v) != msgp.Nil {
			if !spells(def, name, v, parts[i]) {
				return nil, refuseValue(def, "make the two agree, or leave the field out", "the key is %q, and its key field %s says %s", key, name, excerpt(v))
			}
			continue
		}
		if v, err = fromKeyPart(def, name, parts[i]); err != nil {
			return nil, err
		}
		if fields, err = msgp.SetField(nil, fields, name, v); err != nil {
			return nil, refuseValue(def, "", "field %s: %v", name, err)
		}
	}
	return fields, nil
}

func spells(def *space.Definition, name string, v, part []byte) bool {
	spelled, err := keyPart(def, name, v)
	return err == nil && bytes.Equal(spelled, part)
}

// fromKeyPart returns a part of a key as the value of its field: text, unless that is declared.
func fromKeyPart(def *space.Definition, name string, part []byte) ([]byte, error) {
	v := msgp.AppendString(nil, part)
	if !utf8.Valid(part) {
		v = msgp.AppendBytes(nil, part)
	}
	v, err := inDeclaredType(def, name, v)
	if err == nil && !spells(def, name, v, part) {
		err = refuseValue(def, "spell the key as its fields are stored", "the key has %q for its field %s, which is stored as %s", part, name, excerpt(v))
	}
	return v, err
}

// keyFieldDefaults returns the mutations that give a new entry its KeyFields.
func keyFieldDefaults(def *space.Definition, key []byte) ([]space.Mutation, error) {
	if len(def.KeyFields) == 0 {
		return nil, nil
	}
	parts, err := splitKey(def, key)
	if err != nil {
		return nil, err
	}
	ms := make([]space.Mutation, len(parts))
	for i, name := range def.KeyFields {
		ms[i] = space.Mutation{Code: space.MutDefault, Field: name}
		if ms[i].Arg, err = fromKeyPart(def, name, parts[i]); err != nil {
			return nil, err
		}
	}
	return ms, nil
}

// changesKey reports whether a mutation may make a key field differ from the key, which is empty in a change by filter.
func changesKey(def *space.Definition, key []byte, m *space.Mutation) bool {
	replaces := sets(m) && len(m.Path) == 0
	if m.Field == def.Routing && private.Space.IsRoutedTable(def) {
		return !replaces || !says(m.Arg, tagOf(key))
	}
	if def.Key != "" && m.Field == def.Key {
		return !replaces || !saysKey(def, m.Arg, key)
	}
	i := slices.Index(def.KeyFields, m.Field)
	if i < 0 {
		return false
	}
	parts, err := splitKey(def, key)
	return err != nil || !replaces || !spells(def, m.Field, m.Arg, parts[i])
}
