package broker

import (
	"encoding/hex"
	"strconv"
	"unicode/utf8"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/structjson"
)

// debeziumOps has a reset as a message ("m") and not as a truncation ("t"), because a consumer that
// truncated its table would also lose the rows of all other partitions.
var debeziumOps = [...]byte{created: 'c', updated: 'u', deleted: 'd', read: 'r', reset: 'm', element: 'e'}

// appendDebeziumKey appends {"id": KEY}. Its bytes depend only on the key and the space's name, so all
// changes of a key reach the same partition of a topic.
func (c *Encoder) appendDebeziumKey(dst []byte, e *Event) []byte {
	key := e.key()
	if !c.settings.Schemas {
		return appendOpaque(dst, "id", key)
	}
	dst = append(dst, `{"schema":{"type":"struct","optional":false,"name":`...)
	dst = appendSchemaName(dst, e.Space, "Key")
	dst = append(dst, `,"fields":[{"field":"id","type":"string","optional":false}`...)
	if !utf8.Valid(key) {
		dst = append(dst, ","+encodingField...)
	}
	return append(appendOpaque(append(dst, `]},"payload":`...), "id", key), '}')
}

// appendOpaque appends a key or a value of bytes as an object with one member. If data is not UTF-8,
// a second member says that it is in base64.
func appendOpaque(dst []byte, name string, data []byte) []byte {
	dst = append(appendQuoted(append(dst, '{'), name), ':')
	if utf8.Valid(data) {
		return append(appendQuoted(dst, data), '}')
	}
	return append(appendBase64(dst, data), `,"encoding":"base64"}`...)
}

// row is the "before" or the "after" of an envelope.
type row struct {
	exists bool
	kind   space.Kind
	value  []byte
}

// appendEnvelope appends the value of a message.
func (c *Encoder) appendEnvelope(dst []byte, e *Event) []byte {
	act := e.action()
	before := row{len(e.Change.Before) > 0, space.KindFields, e.Change.Before}
	after := row{act != deleted && act != reset && act != element, e.Change.Kind, e.Change.Value}
	if c.settings.Schemas {
		dst = appendEnvelopeSchema(append(dst, `{"schema":`...), e.Space, before, after, e.Change.Kind)
		dst = append(dst, `,"payload":`...)
	}
	dst = c.appendRow(append(dst, `{"before":`...), e.Space, before)
	dst = c.appendRow(append(dst, `,"after":`...), e.Space, after)
	dst = appendQuoted(append(dst, `,"source":{"connector":"spacegrid","cluster":`...), c.cluster)
	dst = appendQuoted(append(dst, `,"space":`...), e.Space.Name)
	dst = strconv.AppendUint(append(dst, `,"partition":`...), uint64(e.Partition), 10)
	dst = hex.AppendEncode(append(dst, `,"history":"`...), e.History[:])
	dst = strconv.AppendUint(append(dst, `","seq":`...), uint64(e.Change.Seq), 10)
	dst = appendOptional(append(dst, `,"transaction":`...), e.transaction())
	dst = appendOptional(append(dst, `,"cause":`...), e.cause())
	dst = append(append(dst, `},"op":"`...), debeziumOps[act])
	dst = strconv.AppendInt(append(dst, `","ts_ms":`...), e.Time.UnixMilli(), 10)
	dst = c.appendStructureField(dst, e.Change)
	if c.settings.Schemas {
		dst = append(dst, '}')
	}
	return append(dst, '}')
}

func (c *Encoder) appendRow(dst []byte, def *space.Definition, r row) []byte {
	switch {
	case !r.exists:
		return append(dst, "null"...)
	case r.kind.IsStructure() && c.settings.Schemas:
		return appendOpaque(dst, "value", structjson.AppendRoot(nil, r.kind, r.value))
	case r.kind.IsStructure():
		return structjson.AppendRoot(dst, r.kind, r.value)
	case r.kind != space.KindFields:
		return appendOpaque(dst, "value", r.value)
	case c.settings.Schemas:
		return appendTypedFields(dst, def, r.value)
	}
	return appendJSON(dst, r.value)
}

func appendOptional(dst []byte, text string) []byte {
	if text == "" {
		return append(dst, "null"...)
	}
	return appendQuoted(dst, text)
}
