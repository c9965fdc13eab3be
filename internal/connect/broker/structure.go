package broker

import (
	"crypto/sha256"
	"encoding/hex"
	"strconv"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
	"github.com/spacegrid/spacegrid/internal/entry/structjson"
)

// The messages of a structure have the key of its entry, which keeps them in order. Their bodies have media types of
// their own, so that no consumer takes them for the value of a plain entry.
const (
	rootMediaType    = "application/vnd.spacegrid.structure+json"
	elementMediaType = "application/vnd.spacegrid.element+json"

	// structureField is the field that the envelopes of a structure have beyond envelopeFields.
	structureField = `,{"field":"structure",` + string(connectJSON) + `,"optional":true}`
)

// appendElement appends what a change of elements says about them.
func appendElement(dst []byte, c *space.Change) []byte {
	if c.Op == space.ElementPut {
		return structjson.AppendElement(dst, c.Kind, structure.Element{ID: c.Element, Value: c.Value})
	}
	return structjson.AppendRemoval(dst, c.Kind, c.Element, c.Value)
}

// structureBody is body for a change of a structure.
func (c *Encoder) structureBody(change *space.Change) (body []byte, mediaType string) {
	if change.Op.OfElements() {
		return c.keep(appendElement(c.scratch, change)), elementMediaType
	}
	return c.keep(structjson.AppendRoot(c.scratch, change.Kind, change.Value)), rootMediaType
}

// structureHeaders returns the headers that the format Value adds for a structure.
func structureHeaders(c *space.Change) []Header {
	kind := Header{"spacegrid-kind", structjson.Name(c.Kind)}
	switch {
	case c.Op.OfElements():
		return []Header{kind, {"spacegrid-element", c.Op.String()}}
	case c.Kind.IsStructure():
		return []Header{kind}
	}
	return nil
}

// appendStructureField appends the envelope's field "structure", if the change is of one.
func (c *Encoder) appendStructureField(dst []byte, change *space.Change) []byte {
	if !change.Kind.IsStructure() {
		return dst
	}
	field := strconv.AppendQuote([]byte(`{"kind":`), structjson.Name(change.Kind))
	if change.Op.OfElements() {
		field = strconv.AppendQuote(append(field, `,"op":`...), change.Op.String())
		field = appendElement(append(field, `,"element":`...), change)
	}
	dst, field = append(dst, `,"structure":`...), append(field, '}')
	if c.settings.Schemas {
		return appendQuoted(dst, field)
	}
	return append(dst, field...)
}

// elementSuffix tells apart the CloudEvents IDs of a snapshot's elements, which all have the seq of their entry.
func elementSuffix(c *space.Change) string {
	if !c.Op.OfElements() {
		return ""
	}
	sum := sha256.Sum256(c.Element)
	return "-" + hex.EncodeToString(sum[:16])
}
