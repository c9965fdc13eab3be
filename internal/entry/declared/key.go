package declared

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

// Route returns the key for fields whose key was taken from their key field, or made up:
// in a space with a routing field "{its text}key", unless key has a {tag} already and the space is no table.
func Route(def *space.Definition, key, fields []byte) []byte {
	if private.Space.IsRoutedTable(def) && key != nil {
		if tagged, err := TableKeyIn(def, key, fields); err == nil {
			return tagged
		}
		return withTag(nil, key) // Conform says what is wrong
	}
	if def.Routing == "" || len(key) == 0 || tagOf(key) != nil {
		return key
	}
	v, _ := msgp.FieldPath(fields, def.Routing)
	if tag := keyText(v); len(tag) > 0 {
		return fmt.Appendf(nil, "{%s}%s", tag, key)
	}
	return key // Conform says what it lacks
}

// Scattered returns a warning if the entries of a group may lie in several of a grid's
// partitions, each of which keeps an order of its own; otherwise "".
func Scattered(def *space.Definition, partitions int) string {
	if def.Group == "" || def.Group == def.Routing || def.Together || partitions == 1 {
		return ""
	}
	return fmt.Sprintf("entries with the same %[1]s are handed out in order only if their keys have the same {tag}: "+
		"to keep all of them in order, create the space with %[1]s as its routing field too", def.Group)
}

// tagOf returns the {tag} of a key without its braces, or nil.
func tagOf(key []byte) []byte {
	_, rest, _ := bytes.Cut(key, []byte("{"))
	if tag, _, ok := bytes.Cut(rest, []byte("}")); ok && len(tag) > 0 {
		return tag
	}
	return nil
}

// untagged returns a key without the {tag} that it begins with.
func untagged(key []byte) []byte {
	if tag := tagOf(key); tag != nil && key[0] == '{' && len(key) > len(tag)+2 {
		return key[len(tag)+2:]
	}
	return key
}

// keyText returns what a value is as a key, nil if it cannot be one.
func keyText(v []byte) (text []byte) {
	switch msgp.KindOf(v) {
	case msgp.String:
		text, _, _ = msgp.ReadString(v)
	case msgp.Bytes:
		text, _, _ = msgp.ReadBytes(v)
	case msgp.Int:
		if n, _, err := msgp.ReadInt(v); err == nil {
			return strconv.AppendInt(nil, n, 10)
		}
		n, _, _ := msgp.ReadUint(v)
		return strconv.AppendUint(nil, n, 10)
	}
	return text
}

// says reports whether the value of a key field is the key, but for a {tag} before it.
func says(v, key []byte) bool {
	text := keyText(v)
	return len(text) > 0 && (bytes.Equal(text, key) || bytes.Equal(text, untagged(key)))
}

// withKey returns fields whose key field says the key: it is filled in if they have none.
func withKey(def *space.Definition, key, fields []byte) ([]byte, error) {
	if len(def.KeyFields) > 0 {
		return withKeyFields(def, key, fields)
	}
	if def.Key == "" {
		return fields, nil
	}
	v, ok := msgp.Field(fields, def.Key)
	switch {
	case saysKey(def, v, key), !msgp.IsCanonical(fields), ok && !private.Space.IsRoutedTable(def) && says(v, space.OriginalKey(key)): // the last is a second dead letter of its key
		return fields, nil
	case def.Key == def.Routing && private.Space.IsRoutedTable(def) && says(v, tagOf(key)): // the field may be from the tag
		return nil, refuseValue(def, fmt.Sprintf("use the key %q, or give only the field", withTag(tagOf(key), tagOf(key))),
			"the key is %q, and must have the value of field %s both in braces and after them", key, def.Key)
	case ok && msgp.KindOf(v) != msgp.Nil:
		return nil, refuseValue(def, "make the two agree, or leave the field out", "the key is %q, and its key field %s says %s", key, def.Key, excerpt(v))
	}
	v, err := fromKey(def, def.Key, ownPart(def, key))
	if err != nil {
		return nil, err
	}
	if fields, err = msgp.SetField(nil, fields, def.Key, v); err != nil {
		return nil, refuseValue(def, "", "field %s: %v", def.Key, err)
	}
	return fields, nil
}

// withKeyDefaults adds to the mutations that may create an entry what its key says of it.
func withKeyDefaults(def *space.Definition, key []byte, ms []space.Mutation) ([]space.Mutation, error) {
	for _, x := range []struct {
		steps []string
		text  []byte
	}{{[]string{def.Key}, ownPart(def, key)}, {strings.Split(def.Routing, "."), tagOf(key)}} {
		if x.steps[0] == "" || len(x.text) == 0 {
			continue
		}
		v, err := fromKey(def, strings.Join(x.steps, "."), x.text)
		if err != nil {
			return nil, err
		}
		ms = append(ms, space.Mutation{Code: space.MutDefault, Field: x.steps[0], Path: x.steps[1:], Arg: v})
	}
	defaults, err := keyFieldDefaults(def, key)
	return append(ms, defaults...), err
}

// ownPart returns the part of a key that does not come from the routing field.
func ownPart(def *space.Definition, key []byte) []byte {
	if def.Routing == "" {
		return key
	}
	if tag := tagOf(key); tag != nil && key[0] == '{' && private.Space.IsRoutedTable(def) {
		return key[len(tag)+2:] // it may be an empty text
	}
	return untagged(key)
}

// fromKey returns a part of a key as the value of a field: text, unless it is declared.
func fromKey(def *space.Definition, path string, text []byte) ([]byte, error) {
	v := msgp.AppendString(nil, text)
	if i := slices.IndexFunc(def.Fields, func(f space.Field) bool { return f.Path == path }); i >= 0 {
		v, err := convert(def, def.Fields[i], v)
		if err == nil && !says(v, text) {
			err = refuseValue(def, "a key is text, bytes or an integer", "field %s is declared as %s, and cannot hold the key %q", path, def.Fields[i].Type, text)
		}
		return v, err
	}
	if !utf8.Valid(text) {
		return msgp.AppendBytes(nil, text), nil
	}
	return v, nil
}
