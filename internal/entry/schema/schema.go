// Package schema describes the JSON form of a Go type, and renders that description as JSON Schema.
//
// Package gocodec makes a [Schema] from a type. It travels between processes as JSON, so a reader must accept kinds
// that it does not know: they stand for any value.
package schema

import "slices"

// Kind is the JSON form of a value.
type Kind string

// The kinds.
const (
	Any      Kind = ""
	Bool     Kind = "bool"
	Int      Kind = "int"
	Number   Kind = "number"
	String   Kind = "string"
	Decimal  Kind = "decimal"   // a string such as "12.50"
	Date     Kind = "date"      // a string such as "2024-02-29"
	TimeText Kind = "time-text" // a string in the form of RFC 3339
	Time     Kind = "time"      // {"$time": text}
	Bytes    Kind = "bytes"     // {"$bytes": base64}
	List     Kind = "list"
	Map      Kind = "map" // an object with any names
	Struct   Kind = "struct"

	// Int32 and the kinds after it occur only in the plain JSON of typed routes.
	Int32      Kind = "int32"
	WideInt    Kind = "wide-int"    // an integer, or beyond 2^53 a string
	WideNumber Kind = "wide-number" // a number, or a string if it is infinite or an integer beyond 2^53
	Base64     Kind = "base64"
)

// Schema describes one type. Its structs are listed apart from their uses, so they may be recursive.
type Schema struct {
	Root    Type         `json:"root"`
	Structs []StructType `json:"structs,omitempty"`
}

// KindAt returns the kind of the value to which a path of names and list positions leads, or Any if s has none there.
func (s *Schema) KindAt(steps []string) Kind {
	t := s.Root
	for _, step := range steps {
		switch {
		case t.Elem != nil:
			t = *t.Elem
		case t.Kind == Struct && uint(t.Struct) < uint(len(s.Structs)):
			fields := s.Structs[t.Struct].Fields
			at := slices.IndexFunc(fields, func(f Field) bool { return f.Name == step })
			if at < 0 {
				return Any
			}
			t = fields[at].Type
		default:
			return Any
		}
	}
	return t.Kind
}

// Type is the form of one value.
type Type struct {
	Kind     Kind  `json:"kind,omitempty"`
	Nullable bool  `json:"nullable,omitempty"`
	Elem     *Type `json:"elem,omitempty"`   // of a List or a Map
	Struct   int   `json:"struct,omitempty"` // of a Struct: its index in Schema.Structs
}

// StructType is an object with known names.
type StructType struct {
	Name   string  `json:"name,omitempty"` // in Go; empty if it has none
	Fields []Field `json:"fields"`         // in the order of declaration
}

// Field is one member of a struct.
type Field struct {
	Name     string `json:"name"`
	Type     Type   `json:"type"`
	Required bool   `json:"required,omitempty"`
}
