package gocodec

import (
	"reflect"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/grid/space/predicate"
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
			Name: f.name, GoName: declared.Name, GoType: f.goType, OmitEmpty: f.omitEmpty, Options: options,
			Optional: slices.Contains(options, "optional"), Key: slices.Contains(options, "key"), Auto: slices.Contains(options, "auto"),
		}
		if x.Type, x.Form = f.plan.Stored(); f.form == Decimal {
			x.Form = Decimal
		}
		x.Nullable = f.plan.mayBeNil() || f.plan.zeroIsNull || f.plan.form == Nullable || f.plan.form == Date
		for _, o := range options {
			if was, ok := strings.CutPrefix(o, "was="); ok {
				x.Was = was
			}
		}
		fields = append(fields, x)
	}
	return fields
}
