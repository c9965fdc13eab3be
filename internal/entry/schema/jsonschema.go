package schema

import (
	"encoding/json"
	"slices"
)

// JSON is a JSON Schema of the draft 2020-12, as OpenAPI 3.1 uses it. The zero value allows anything.
type JSON struct {
	Ref         string     `json:"$ref,omitempty"`
	AnyOf       []*JSON    `json:"anyOf,omitempty"`
	Type        string     `json:"type,omitempty"`
	Format      string     `json:"format,omitempty"`
	Pattern     string     `json:"pattern,omitempty"`
	Const       string     `json:"const,omitempty"`
	Enum        []string   `json:"enum,omitempty"`
	Description string     `json:"description,omitempty"`
	Items       *JSON      `json:"items,omitempty"`
	Properties  Properties `json:"properties,omitempty"`
	Required    []string   `json:"required,omitempty"`
	// Additional is a *JSON for the members that Properties lacks, or false to forbid them.
	Additional any `json:"additionalProperties,omitempty"`
}

// Properties are the members of an object. They keep their order, which forms and generated clients follow.
type Properties []Property

// Property is one member of an object.
type Property struct {
	Name   string
	Schema *JSON
}

// MarshalJSON implements json.Marshaler.
func (ps Properties) MarshalJSON() ([]byte, error) {
	b := []byte{'{'}
	for i, p := range ps {
		member, err := json.Marshal(map[string]*JSON{p.Name: p.Schema})
		if err != nil {
			return nil, err
		}
		if i > 0 {
			b = append(b, ',')
		}
		b = append(b, member[1:len(member)-1]...)
	}
	return append(b, '}'), nil
}

// Refs are the references under which a document holds the schemas that others refer to.
type Refs struct {
	Time, Bytes string   // of [TimeJSON] and [BytesJSON]
	Structs     []string // as in Schema.Structs
}

// scalars are the schemas of the kinds that have no parts.
var scalars = map[Kind]JSON{
	Bool: {Type: "boolean"}, Int: {Type: "integer", Format: "int64"}, Number: {Type: "number", Format: "double"}, String: {Type: "string"},
	Decimal: {Type: "string", Format: "decimal"}, Date: {Type: "string", Format: "date"}, TimeText: {Type: "string", Format: "date-time"},
	Int32: {Type: "integer", Format: "int32"}, Base64: {Type: "string", Format: "byte"},
	WideInt:    {AnyOf: []*JSON{{Type: "integer", Format: "int64"}, {Type: "string", Pattern: "^-?[0-9]+$"}}},
	WideNumber: {AnyOf: []*JSON{{Type: "number", Format: "double"}, {Type: "string", Pattern: "^-?([0-9]+|Infinity)$"}}},
}

// JSON returns the schema of a type.
func (t *Type) JSON(refs *Refs) *JSON {
	s, known := scalars[t.Kind]
	switch {
	case known:
	case t.Kind == Time:
		s.Ref = refs.Time
	case t.Kind == Bytes:
		s.Ref = refs.Bytes
	case t.Kind == List && t.Elem != nil:
		s.Type, s.Items = "array", t.Elem.JSON(refs)
	case t.Kind == Map && t.Elem != nil:
		s.Type, s.Additional = "object", t.Elem.JSON(refs)
	case t.Kind == Struct && t.Struct >= 0 && t.Struct < len(refs.Structs):
		s.Ref = refs.Structs[t.Struct]
	default:
		return &s
	}
	if t.Nullable && s.AnyOf != nil {
		return &JSON{AnyOf: append(slices.Clip(s.AnyOf), &JSON{Type: "null"})}
	}
	if t.Nullable {
		return &JSON{AnyOf: []*JSON{&s, {Type: "null"}}}
	}
	return &s
}

// JSON returns the schema of a struct. With strict, it forbids other members.
func (t *StructType) JSON(refs *Refs, strict bool) *JSON {
	s := &JSON{Type: "object"}
	if strict {
		s.Additional = false
	}
	for _, f := range t.Fields {
		if s.Properties = append(s.Properties, Property{f.Name, f.Type.JSON(refs)}); f.Required {
			s.Required = append(s.Required, f.Name)
		}
	}
	return s
}

// TimeJSON returns the schema of the kind Time.
func TimeJSON() *JSON { return Wrap("$time", &JSON{Type: "string", Format: "date-time"}) }

// BytesJSON returns the schema of the kind Bytes.
func BytesJSON() *JSON { return Wrap("$bytes", &JSON{Type: "string", Format: "byte"}) }

// Wrap returns the schema of an object with one required member.
func Wrap(name string, value *JSON) *JSON {
	return &JSON{Type: "object", Properties: Properties{{name, value}}, Required: []string{name}}
}
