package declared

import (
	"bytes"
	"slices"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

// Every key of a routed table is "{routing value}" and then the other key columns, whatever those hold. In another routed space, a
// key that has a {tag} of its own gets no second one. For a table, that would give two rows one key.

// TableKey returns the key of a routed table's row, given its routing value and the rest of its key. It fails with CodeInvalid for a
// value that cannot be a {tag}.
func TableKey(def *space.Definition, routing, own []byte) ([]byte, error) {
	if err := checkTag(def, routing); err != nil {
		return nil, err
	}
	return withTag(routing, own), nil
}

// TableKeyIn is TableKey for the routing value in some fields. It returns own if they lack that field.
func TableKeyIn(def *space.Definition, own, fields []byte) ([]byte, error) {
	v, ok := msgp.Field(fields, def.Routing)
	if !ok {
		return own, nil
	}
	if keyText(v) == nil && msgp.KindOf(v) != msgp.Nil { // such as 7.0, which is stored as 7
		var err error
		if v, err = inDeclaredType(def, def.Routing, v); err != nil {
			return nil, err
		}
	}
	return TableKey(def, keyText(v), own)
}

func withTag(tag, own []byte) []byte { return slices.Concat([]byte("{"), tag, []byte("}"), own) }

func isTag(text []byte) bool { return len(text) > 0 && bytes.IndexByte(text, '}') < 0 }

func checkTag(def *space.Definition, text []byte) error {
	if isTag(text) {
		return nil
	}
	return refuseValue(def, "a routing value is an integer, or a text that is not empty and has no }", "the routing field %s cannot hold %.64q", def.Routing, text)
}

// withRouting returns the fields of a routed table's row with the routing field, which is taken from the key if they lack it.
func withRouting(def *space.Definition, key, fields []byte) ([]byte, error) {
	v, ok := msgp.Field(fields, def.Routing)
	if ok && msgp.KindOf(v) != msgp.Nil {
		if err := checkTag(def, keyText(v)); err != nil {
			return nil, err
		}
	}
	tag := tagOf(key)
	switch {
	case tag == nil || key[0] != '{':
		return nil, refuseValue(def, "give the field, and leave the key out or begin it with that value in braces", "the key %q lacks the routing field %s", key, def.Routing)
	case ok && msgp.KindOf(v) != msgp.Nil, !msgp.IsCanonical(fields):
		return fields, nil
	}
	v, err := fromKey(def, def.Routing, tag)
	if err == nil {
		fields, err = msgp.SetField(nil, fields, def.Routing, v)
	}
	return fields, err
}

// saysKey reports whether the value of the one key field is the key, but for a {tag} before it.
func saysKey(def *space.Definition, v, key []byte) bool {
	if !private.Space.IsRoutedTable(def) {
		return says(v, key)
	}
	text := keyText(v)
	return text != nil && bytes.Equal(text, ownPart(def, key))
}
