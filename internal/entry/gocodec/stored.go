package gocodec

import (
	"bytes"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/predicate"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/entry/declared"
)

// StoredField describes a top-level field of the entries that a struct is stored as.
type StoredField struct {
	Name   string
	Was    string // its former name, from the tag option was, or empty
	GoName string
	GoType reflect.Type
	// Type and Form are as [Plan.Stored] returns them. A string with the option decimal has the form Decimal.
	Type predicate.Type
	Form Form
	// Nullable says that the Go type can tell null from its other values.
	Nullable bool
	// These are the tag options of the same names.
	OmitEmpty, Optional, Key, Auto bool
	// Options are all options of its tag, such as "maxlen=40".
	Options []string
}

// StoredFields lists the stored fields of a struct in the order of their declaration, with those of the structs that it
// embeds. It returns nil for another type. It does not validate the tags.
func StoredFields(t reflect.Type) (fields []StoredField) {
	p := For(t)
	for _, f := range p.listed {
		if p.byName[f.name] != f { // a later field has its name
			continue
		}
		declared := t.FieldByIndex(f.index)
		options := strings.Split(declared.Tag.Get(TagName), ",")[1:]
		x := StoredField{
			Name: f.name, Was: f.was, GoName: declared.Name, GoType: f.goType, OmitEmpty: f.omitEmpty, Options: options,
			Optional: slices.Contains(options, "optional"), Key: slices.Contains(options, "key"), Auto: slices.Contains(options, "auto"),
		}
		x.Type, x.Form = f.plan.Stored()
		if f.form == Decimal {
			x.Form = Decimal
		}
		x.Nullable = f.plan.mayBeNil() || f.plan.zeroIsNull || f.plan.form == Nullable || f.plan.form == Date
		fields = append(fields, x)
	}
	return fields
}

// StoredPaths lists the paths of a struct's stored fields, at any depth. A list or a map adds no step.
func StoredPaths(t reflect.Type) []string { return For(t).appendPaths(nil, "", nil) }

func (p *Plan) appendPaths(paths []string, prefix string, outer []*Plan) []string {
	switch {
	case !p.structural() || slices.Contains(outer, p):
	case p.elem != nil:
		return p.elem.appendPaths(paths, prefix, append(outer, p))
	case p.record():
		for _, f := range p.listed {
			paths = f.plan.appendPaths(append(paths, prefix+f.name), prefix+f.name+".", append(outer, p))
		}
	}
	return paths
}

// RemovedOf returns the paths that the blank fields of a struct declare as removed, with the tag option removed=PATH.
func RemovedOf(t reflect.Type) (paths []string) {
	for f := range t.Fields() {
		for _, o := range strings.Split(f.Tag.Get(TagName), ",")[1:] {
			if path, ok := strings.CutPrefix(o, "removed="); ok && f.Name == "_" {
				paths = append(paths, path)
			}
		}
	}
	return paths
}

// StoredNames maps the names of fields, present and former, to those that the entries of a space have. It is nil if no
// field has been renamed.
func StoredNames(fields []StoredField, def *space.Definition) (names map[string]string) {
	for i := range fields {
		f := &fields[i]
		stored, _ := declared.StoredField(def, f.Name, f.Was)
		if stored == f.Name && f.Was == "" {
			continue
		}
		if names == nil {
			names = map[string]string{}
		}
		names[f.Name] = stored
		if f.Was != "" {
			names[f.Was] = stored
		}
	}
	return names
}

// Renamed returns the plan of a struct whose top-level fields are stored under the given names. Those must differ from
// each other, and from the names that stay. It returns p if names is nil or the struct has its own marshalers.
func (p *Plan) Renamed(names map[string]string) *Plan {
	if names == nil || !p.record() {
		return p
	}
	renamed := *p
	renamed.listed, renamed.byName = slices.Clone(p.listed), maps.Clone(p.byName)
	for name := range names {
		delete(renamed.byName, name)
	}
	for i, f := range p.listed {
		if stored, ok := names[f.name]; ok {
			x := *f
			x.name, x.key = stored, msgp.AppendString(nil, stored)
			renamed.listed[i], renamed.byName[stored] = &x, &x
		}
	}
	renamed.sorted = slices.Clone(renamed.listed)
	slices.SortStableFunc(renamed.sorted, func(a, b *structField) int { return bytes.Compare(a.key, b.key) })
	return &renamed
}

// Marshal is the function [Marshal] for a pointer to a value of the plan's type.
func (p *Plan) Marshal(pointer any) ([]byte, error) {
	b, failed := p.marshal(reflect.ValueOf(pointer).Elem())
	return b, failed.err()
}

// Unmarshal is the function [Unmarshal] for a pointer to a value of the plan's type.
func (p *Plan) Unmarshal(b []byte, pointer any) error {
	if err := msgp.Check(b); err != nil {
		return &space.Error{Code: space.CodeInvalid, Detail: err.Error()}
	}
	_, failed := p.read(b, reflect.ValueOf(pointer).Elem())
	return failed.err()
}
