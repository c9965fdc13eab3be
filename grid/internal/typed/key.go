package typed

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strconv"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/entry/gocodec"
)

// keyHint lists the types that keyable accepts.
const keyHint = "a key is a string, bytes or an integer, or has MarshalText and UnmarshalText, like a UUID"

// RoutedKey is the key of an entry in a space with a routing field. Entries whose routing values
// have the same text share a partition. Both fields must have types that [Key] accepts. The stored
// key is "{Routing}Key", or just Key if that already contains a {tag}.
type RoutedKey struct {
	Routing, Key any
}

// Key implements grid.Key.
func Key(key any) ([]byte, error) {
	switch k := key.(type) {
	case string:
		return []byte(k), nil
	case []byte:
		return k, nil
	case spelledKey:
		return k.key, k.err
	case Keys:
		return k.spell()
	case RoutedKey:
		routing, err := Key(k.Routing)
		if err != nil {
			return nil, err
		}
		key, err := Key(k.Key)
		if err != nil {
			return nil, err
		}
		return RouteKey(routing, key), nil
	}
	v := reflect.ValueOf(key)
	if v.IsValid() && keyable(v.Type()) {
		return keyOf(v), nil
	}
	if spelled, ok, err := structKey(v); ok {
		return spelled, err
	}
	return nil, &space.Error{Code: space.CodeInvalid, Detail: fmt.Sprintf("%T cannot be a key", key), Hint: keyHint}
}

// KeyOf converts a field's canonical value to a key: strings and bytes unchanged, integers as
// decimal text.
func KeyOf(value []byte) ([]byte, error) {
	v, err := msgp.Decode(value)
	if err != nil {
		return nil, err
	}
	return Key(v)
}

func keyable(t reflect.Type) bool {
	switch t.Kind() {
	case reflect.String, reflect.Int, reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64,
		reflect.Uint, reflect.Uint8, reflect.Uint16, reflect.Uint32, reflect.Uint64:
		return true
	case reflect.Slice:
		return t.Elem().Kind() == reflect.Uint8
	}
	return gocodec.TextKey(t) || byteArray(t)
}

// byteArray reports whether a type is like [16]byte, without a text form. Its bytes are the key.
func byteArray(t reflect.Type) bool {
	return t.Kind() == reflect.Array && t.Elem() == reflect.TypeFor[byte]() && !gocodec.TextKey(t)
}

// NotFoundIn adds a hint to an ErrNotFound if no entry of the space can have the key, because the space has
// a routing field and the key has no {tag}. Other errors are returned as they are.
func NotFoundIn(def *space.Definition, key []byte, err error) error {
	if err == nil || def.Routing == "" || !errors.Is(err, space.ErrNotFound) || tagged(key) {
		return err
	}
	return &space.Error{
		Code: space.CodeNotFound, Detail: fmt.Sprintf("space %q is routed by %s, and the key %q has no routing value", def.Name, def.Routing, key),
		Hint: "pass grid.RoutedKey{Routing: …, Key: …}",
	}
}

// keyOf returns the key form of a value of a keyable type: integers as decimal text. It is nil if
// MarshalText fails, which encoding the value reports.
func keyOf(f reflect.Value) []byte {
	switch {
	case f.Kind() == reflect.String:
		return []byte(f.String())
	case f.CanInt():
		return strconv.AppendInt(nil, f.Int(), 10)
	case f.CanUint():
		return strconv.AppendUint(nil, f.Uint(), 10)
	case byteArray(f.Type()):
		key := make([]byte, f.Len())
		reflect.Copy(reflect.ValueOf(key), f)
		return key
	case f.Kind() != reflect.Slice:
		if text, err := gocodec.TextOf(f); err == nil {
			return text
		}
		return nil
	}
	return slices.Clone(f.Bytes())
}

// RouteKey returns the stored form of a [RoutedKey].
func RouteKey(routing, key []byte) []byte {
	if tagged(key) {
		return key
	}
	return fmt.Appendf(nil, "{%s}%s", routing, key)
}

func tagged(key []byte) bool {
	open := bytes.IndexByte(key, '{')
	return open >= 0 && bytes.IndexByte(key[open+1:], '}') > 0
}

// unrouted strips the {tag} prefix that RouteKey adds.
func unrouted(key []byte) []byte {
	if end := bytes.IndexByte(key, '}'); end > 1 && key[0] == '{' && end+1 < len(key) {
		return key[end+1:]
	}
	return key
}
