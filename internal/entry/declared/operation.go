package declared

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/predicate"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

// Conform makes a write, or the mutations of an operation, fit a definition. It replaces
// slices of op and never writes into them. The error is a *space.Error of CodeInvalid.
// What is malformed is left for the partition's leader to refuse.
func Conform(def *space.Definition, op *space.Op) error {
	if err := resolveAliases(def, op); err != nil {
		return err
	}
	if private.Space.HasSQLTypes(def) {
		return conformSQL(def, op)
	}
	return conform(def, op)
}

func conform(def *space.Definition, op *space.Op) (err error) {
	switch {
	case def.Key == "" && len(def.KeyFields) == 0 && def.Routing == "" && len(def.Fields) == 0:
	case op.Code == space.OpWrite:
		op.Value, err = typedValue(def, op.Key, op.Kind, op.Value)
	case len(op.Mutations) > 0:
		op.Mutations, err = mutations(def, op)
	}
	if err != nil {
		return err
	}
	return conformDecimals(def, op)
}

// Value returns what is stored when a value is written under a key: the same slice if it
// fits as it is. The error is as of Conform.
func Value(def *space.Definition, key []byte, kind space.Kind, value []byte) ([]byte, error) {
	write := space.Op{Code: space.OpWrite, Key: key, Kind: kind, Value: value}
	err := Conform(def, &write)
	return write.Value, err
}

// typedValue is Value for all but the decimal fields.
func typedValue(def *space.Definition, key []byte, kind space.Kind, value []byte) (_ []byte, err error) {
	if kind != space.KindFields || msgp.KindOf(value) != msgp.Map || len(key) == 0 {
		return value, nil
	}
	for _, f := range def.Fields {
		if v, ok := msgp.Field(value, f.Path); plain(f.Path) && (!ok || admits(f.Type, v)) {
			continue
		}
		if value, err = convertAt(def, f, value, stepsOf(f.Path)); err != nil {
			return nil, err
		}
	}
	if private.Space.IsRoutedTable(def) {
		if value, err = withRouting(def, key, value); err != nil {
			return nil, err
		}
	}
	if value, err = withKey(def, key, value); err != nil {
		return nil, err
	}
	return value, def.CheckRouting(key, kind, value)
}

func plain(path string) bool { return !strings.ContainsAny(path, `."`) }

// stepsOf returns the names in a declared path; one that does not parse is a name.
func stepsOf(path string) []string {
	if !plain(path) {
		if steps, err := predicate.SplitPath(path); err == nil {
			return steps
		}
	}
	return []string{path}
}

// convertAt converts the field f, to which steps lead in a map.
func convertAt(def *space.Definition, f space.Field, fields []byte, steps []string) ([]byte, error) {
	if !msgp.IsCanonical(fields) {
		return fields, nil
	}
	at, err := msgp.Locate(fields, steps[0], steps[1:])
	switch {
	case errors.Is(err, msgp.ErrRange): // an array that is shorter
		return fields, nil
	case err != nil:
		return nil, refuseValue(def, "write an object there", "field %s is declared, and what should hold it is no object", f.Path)
	}
	v, present := at.Value()
	if !present || admits(f.Type, v) {
		return fields, nil
	}
	if v, err = convert(def, f, v); err != nil {
		return nil, err
	}
	if fields, err = at.Set(nil, v); err != nil {
		return nil, refuse(def, "", "field %s: %v", f.Path, err)
	}
	return fields, nil
}

// mutations returns those of op as they have to be sent.
func mutations(def *space.Definition, op *space.Op) ([]space.Mutation, error) {
	ms := make([]space.Mutation, 0, len(op.Mutations))
	for _, m := range op.Mutations {
		for _, f := range def.Fields {
			if f.Type == predicate.Any || f.Type == predicate.Decimal || plain(f.Path) && f.Path != m.Field {
				continue
			}
			start, err := fit(def, f, &m)
			if err != nil {
				return nil, err
			}
			if start != nil {
				ms = append(ms, space.Mutation{Code: space.MutDefault, Field: m.Field, Path: m.Path, Arg: start})
			}
		}
		if changesKey(def, op.Key, &m) {
			return nil, refuse(def, "take the entry and write it under its new key", "%q holds the entry's key, which does not change", m.Field)
		}
		ms = append(ms, m)
	}
	if op.Flags&space.FlagCreate == 0 || op.Kind != space.KindFields {
		return ms, nil
	}
	return withKeyDefaults(def, op.Key, ms)
}

// sets reports whether a mutation stores its argument as it is, if it does anything.
func sets(m *space.Mutation) bool {
	return m.Code == space.MutSet || m.Code == space.MutDefault || m.Code == space.MutLowest || m.Code == space.MutHighest
}

// fit makes m leave the field f of its type. start is what an absent field has to be set
// to beforehand, where m alone would make another type; mostly nil.
func fit(def *space.Definition, f space.Field, m *space.Mutation) (start []byte, err error) {
	field, changed := stepsOf(f.Path), append([]string{m.Field}, m.Path...)
	shared := min(len(field), len(changed))
	if m.Code == space.MutUnset || m.Code == space.MutRemove || !slices.Equal(field[:shared], changed[:shared]) {
		return nil, nil
	}
	switch {
	case len(changed) > shared:
		if f.Type == predicate.Map || f.Type == predicate.List {
			return nil, nil
		}
	case len(field) > shared:
		if sets(m) {
			around := append(msgp.AppendString(msgp.AppendMapHeader(nil, 1), field[shared-1]), m.Arg...)
			around, err = convertAt(def, f, around, field[shared-1:])
			m.Arg, _ = msgp.Field(around, field[shared-1])
		}
		return nil, err
	case sets(m):
		m.Arg, err = convert(def, f, m.Arg)
		return nil, err
	case m.Code == space.MutAdd, m.Code == space.MutAddFloat:
		switch f.Type {
		case predicate.Int:
			if m.Code == space.MutAddFloat {
				m.Code, m.Offset = space.MutAdd, space.AddToAny
				m.Arg, err = convert(def, f, m.Arg)
			}
			return nil, err
		case predicate.Float, predicate.Number:
			return nil, nil
		case predicate.String, predicate.Bytes: // decimal text stays text
			return convert(def, f, msgp.AppendString(nil, "0"))
		}
	case m.Code == space.MutAppend, m.Code == space.MutSetRange:
		if f.Type == predicate.String || f.Type == predicate.Bytes {
			return convert(def, f, msgp.AppendString(nil, ""))
		}
	case f.Type == predicate.List:
		return nil, nil
	}
	return nil, refuse(def, "set it to a value of that type", "field %s is declared as %s, which this change does not work on", f.Path, f.Type)
}

func refuse(def *space.Definition, hint, format string, args ...any) error {
	return refusal(def, hint, format, args...)
}

// refuseValue is refuse for a key or a value that does not fit.
func refuseValue(def *space.Definition, hint, format string, args ...any) error {
	return private.Space.Unfit(refusal(def, hint, format, args...))
}

func refusal(def *space.Definition, hint, format string, args ...any) *space.Error {
	return &space.Error{Code: space.CodeInvalid, Detail: fmt.Sprintf("space %q: ", def.Name) + fmt.Sprintf(format, args...), Hint: hint}
}
