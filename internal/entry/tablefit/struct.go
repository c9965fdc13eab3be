package tablefit

import (
	"cmp"
	"encoding"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/spacegrid/spacegrid/grid/space/predicate"
	"github.com/spacegrid/spacegrid/internal/entry/gocodec"
)

// maxDepth limits how far pointers and slices are followed, since a type may contain itself.
const maxDepth = 8

// Struct describes a Go struct whose values are the rows of a table.
type Struct struct {
	Name   string  `json:"name"`
	Fields []Field `json:"fields"`
}

// Routing returns the stored name of the routing field, or "".
func (s *Struct) Routing() string {
	if at := slices.IndexFunc(s.Fields, func(f Field) bool { return f.Routing }); at >= 0 {
		return s.Fields[at].Name
	}
	return ""
}

// Field is a stored field of a struct.
type Field struct {
	Name   string `json:"name"` // as it is stored
	GoName string `json:"go_name"`
	GoType string `json:"go_type"`
	// These are its tag options.
	Was      string `json:"was,omitempty"`
	Key      bool   `json:"key,omitempty"`
	Auto     bool   `json:"auto,omitempty"`
	Routing  bool   `json:"routing,omitempty"`
	Optional bool   `json:"optional,omitempty"`
	// Holds is what its type can hold, and Elements the same for the innermost elements of a slice.
	Holds    Capacity `json:"holds"`
	Elements Capacity `json:"elements,omitzero"`
}

// Capacity says which columns a Go type can hold.
type Capacity struct {
	Kinds []Kind `json:"kinds,omitempty"`
	Bits  int    `json:"bits,omitempty"` // of a number; 0 is unlimited
	// Any is set for an interface, and for a type whose marshalers decide.
	Any bool `json:"any,omitempty"`
}

func (c Capacity) holds(column *Column) bool {
	return c.Any || slices.Contains(c.Kinds, column.Kind) && (c.Bits == 0 || c.Bits >= column.Bits)
}

// options are the options of a field's tag.
type options []string

func (o options) has(word string) bool {
	return slices.ContainsFunc(o, func(option string) bool { return option == word || strings.HasPrefix(option, word+"=") })
}

// Describe describes a struct type. It does not validate the tags.
func Describe(t reflect.Type) Struct {
	s := Struct{Name: cmp.Or(t.Name(), "the struct")}
	for _, f := range gocodec.StoredFields(t) {
		inner := pointee(f.GoType)
		s.Fields = append(s.Fields, Field{
			Name: f.Name, GoName: f.GoName, GoType: f.GoType.String(), Was: f.Was, Key: f.Key, Auto: f.Auto, Optional: f.Optional,
			Routing: options(f.Options).has("routing"), Holds: capacityOf(inner, f.Options), Elements: capacityOfElements(inner, f.Options),
		})
	}
	return s
}

func pointee(t reflect.Type) reflect.Type {
	for i := 0; i < maxDepth && t.Kind() == reflect.Pointer; i++ {
		t = t.Elem()
	}
	return t
}

func isList(t reflect.Type) bool {
	return (t.Kind() == reflect.Slice || t.Kind() == reflect.Array) && t.Elem().Kind() != reflect.Uint8
}

func capacityOfElements(t reflect.Type, o options) Capacity {
	if !isList(t) {
		return Capacity{Any: capacityOf(t, o).Any}
	}
	for i := 0; i < maxDepth && isList(t); i++ {
		t = pointee(t.Elem())
	}
	return capacityOf(t, o)
}

func capacityOf(t reflect.Type, o options) Capacity {
	if o.has("nullable") && t.Kind() == reflect.Struct && t.NumField() > 0 {
		t = t.Field(0).Type
	}
	stored, _ := gocodec.For(t).Stored()
	text, hasText := reflect.TypeAssert[encoding.TextUnmarshaler](reflect.New(t))
	switch isTime := t.Kind() == reflect.Struct && t.ConvertibleTo(reflect.TypeFor[time.Time]()); {
	case isTime && o.has("date"):
		return Capacity{Kinds: []Kind{Date}}
	case isTime && stored == predicate.Time:
		return Capacity{Kinds: []Kind{Time}}
	case o.has("decimal") && !isList(t):
		return Capacity{Kinds: []Kind{Decimal}}
	case o.has("number") && !isList(t):
		return Capacity{Kinds: []Kind{Int, Float}}
	case stored == predicate.Any && hasText:
		return capacityOfText(text, o.has("text") || o.has("key"))
	case stored == predicate.Any, o.has("json"):
		return Capacity{Any: true}
	}
	return capacityOfKind(t, stored)
}

// capacityOfText tries a type with UnmarshalText on samples. Unless it is stored as text, the grid converts it only to
// decimals and UUIDs.
func capacityOfText(value encoding.TextUnmarshaler, asText bool) Capacity {
	c := Capacity{Kinds: []Kind{Bytes}}
	if asText {
		c.Kinds = []Kind{Text, Date, TimeOfDay}
	}
	if value.UnmarshalText([]byte("12.50")) == nil {
		c.Kinds = append(c.Kinds, Decimal)
	}
	if value.UnmarshalText([]byte("6ba7b810-9dad-11d1-80b4-00c04fd430c8")) == nil {
		c.Kinds = append(c.Kinds, UUID)
	}
	return c
}

func capacityOfKind(t reflect.Type, stored predicate.Type) Capacity {
	switch zero := reflect.Zero(t); {
	case zero.CanInt(), zero.CanUint():
		return Capacity{Kinds: []Kind{Int, Document}, Bits: t.Bits()}
	case zero.CanFloat():
		return Capacity{Kinds: []Kind{Float, Document}, Bits: t.Bits()}
	case t.Kind() == reflect.Bool:
		return Capacity{Kinds: []Kind{Bool, Document}}
	case t.Kind() == reflect.String:
		return Capacity{Kinds: []Kind{Text, UUID, Date, TimeOfDay, Decimal, Document}}
	case stored == predicate.Bytes:
		return Capacity{Kinds: []Kind{Bytes}}
	}
	return Capacity{Kinds: []Kind{Document}}
}
