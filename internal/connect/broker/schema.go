package broker

import (
	"iter"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/predicate"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// connectType is a type of Kafka Connect, as the members of a field's schema.
type connectType string

const (
	connectBool   connectType = `"type":"boolean"`
	connectInt    connectType = `"type":"int64"`
	connectDouble connectType = `"type":"double"`
	connectString connectType = `"type":"string"`
	connectBytes  connectType = `"type":"bytes"`
	connectTime   connectType = `"type":"string","name":"io.debezium.time.ZonedTimestamp","version":1`
	// connectJSON is JSON text in a string, as Debezium sends a jsonb column. It holds any value.
	connectJSON connectType = `"type":"string","name":"io.debezium.data.Json","version":1`
)

var declaredTypes = map[predicate.Type]connectType{
	predicate.Bool: connectBool, predicate.Int: connectInt, predicate.Float: connectDouble, predicate.Number: connectDouble,
	predicate.String: connectString, predicate.Bytes: connectBytes, predicate.Time: connectTime,
	predicate.List: connectJSON, predicate.Map: connectJSON,
}

const (
	// maxExactInt is the largest integer up to which a double holds all integers.
	maxExactInt = 1 << 53

	encodingField = `{"field":"encoding","type":"string","optional":true}`
	// envelopeFields are the fields of an envelope that follow "before" and "after".
	envelopeFields = `{"field":"source","type":"struct","optional":false,"name":"spacegrid.Source","fields":[` +
		`{"field":"connector","type":"string","optional":false},{"field":"cluster","type":"string","optional":false},` +
		`{"field":"space","type":"string","optional":false},{"field":"partition","type":"int32","optional":false},` +
		`{"field":"history","type":"string","optional":false},{"field":"seq","type":"int64","optional":false},` +
		`{"field":"transaction","type":"string","optional":true},{"field":"cause","type":"string","optional":true}]},` +
		`{"field":"op","type":"string","optional":false},{"field":"ts_ms","type":"int64","optional":true}`
)

// appendEnvelopeSchema appends Connect's schema of an envelope. An absent row has the schema of the
// other one, so that creates, updates and deletes of uniform entries share a schema.
func appendEnvelopeSchema(dst []byte, def *space.Definition, before, after row, kind space.Kind) []byte {
	switch {
	case !after.exists && !before.exists && (def.Shape == space.ShapeBytes || kind.IsStructure()):
		before.kind, after.kind = space.KindBytes, space.KindBytes
	case !after.exists:
		after = before
	case !before.exists:
		before = after
	}
	dst = appendSchemaName(append(dst, `{"type":"struct","optional":false,"name":`...), def, "Envelope")
	dst = appendRowSchema(append(dst, `,"fields":[{"field":"before",`...), def, before)
	dst = appendRowSchema(append(dst, `},{"field":"after",`...), def, after)
	if dst = append(dst, "},"+envelopeFields...); kind.IsStructure() {
		dst = append(dst, structureField...)
	}
	return append(dst, "]}"...)
}

func appendSchemaName(dst []byte, def *space.Definition, part string) []byte {
	return appendQuoted(dst, "spacegrid."+def.Name+"."+part)
}

func appendRowSchema(dst []byte, def *space.Definition, r row) []byte {
	dst = appendSchemaName(append(dst, `"type":"struct","optional":true,"name":`...), def, "Value")
	dst = append(dst, `,"fields":[`...)
	if r.kind != space.KindFields {
		return append(dst, `{"field":"value","type":"string","optional":false},`+encodingField+"]"...)
	}
	for f := range typedFields(def, r.value) {
		dst = appendText(append(separate(dst), `{"field":`...), f.name)
		dst = append(append(append(dst, ','), f.typ...), `,"optional":true}`...)
	}
	return append(dst, ']')
}

// appendTypedFields appends the payload that matches appendRowSchema.
func appendTypedFields(dst []byte, def *space.Definition, fields []byte) []byte {
	dst = append(dst, '{')
	for f := range typedFields(def, fields) {
		dst = append(appendText(separate(dst), f.name), ':')
		switch {
		case isNull(f.value):
			dst = append(dst, "null"...)
		case f.typ == connectJSON:
			dst = appendQuoted(dst, appendJSON(nil, f.value))
		default:
			dst = appendJSON(dst, f.value)
		}
	}
	return append(dst, '}')
}

// typedField is a top-level field of an entry. Its value is nil if the entry lacks it.
type typedField struct {
	name, value []byte
	typ         connectType
}

// typedFields yields the declared fields in their order, and then the entry's other fields. Those must
// be in the schema too, because Connect silently drops what a schema does not name.
func typedFields(def *space.Definition, fields []byte) iter.Seq[typedField] {
	// A path with a dot or a quote does not spell the name of a top-level field.
	topLevel := func(f space.Field) bool { return !strings.ContainsAny(f.Path, `."`) }
	return func(yield func(typedField) bool) {
		for _, f := range def.Fields {
			value, _ := msgp.Field(fields, f.Path)
			if topLevel(f) && !yield(typedField{[]byte(f.Path), value, typeOf(value, declaredTypes[f.Type])}) {
				return
			}
		}
		for name, value := range msgp.EachField(fields) {
			declared := slices.ContainsFunc(def.Fields, func(f space.Field) bool { return f.Path == string(name) && topLevel(f) })
			if !declared && !yield(typedField{name, value, typeOf(value, "")}) {
				return
			}
		}
	}
}

// typeOf returns the declared type if it holds the value without loss, and otherwise the value's own.
// Entries that are older than a declaration may differ from it, and Connect would read text in a
// numeric field as 0.
func typeOf(value []byte, declared connectType) connectType {
	if isNull(value) {
		if declared == "" {
			return connectString
		}
		return declared
	}
	switch msgp.KindOf(value) {
	case msgp.Bool:
		return connectBool
	case msgp.String:
		return connectString
	case msgp.Bytes:
		return connectBytes
	case msgp.Ext:
		return connectTime
	case msgp.Float:
		if infinity(value) != "" {
			return connectString
		}
		return connectDouble
	case msgp.Int:
		switch i, _, err := msgp.ReadInt(value); {
		case err != nil: // above the range of int64
			return connectString
		case declared == connectDouble && -maxExactInt <= i && i <= maxExactInt:
			return connectDouble
		}
		return connectInt
	}
	return connectJSON
}

func isNull(value []byte) bool { return len(value) == 0 || msgp.KindOf(value) == msgp.Nil }
