package grid

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/gocodec"
	"github.com/spacegrid/spacegrid/internal/msgp"
)

// codec converts between values of a struct type and entries, according to the type's tags.
type codec[T any] struct {
	*structLayout
}

func newCodec[T any]() (codec[T], error) {
	l, err := layoutOf(reflect.TypeFor[T]())
	return codec[T]{l}, err
}

// keyHint lists the types that keyable accepts.
const keyHint = "a key is a string, []byte or an integer, or has MarshalText and UnmarshalText, like a UUID"

func keyable(t reflect.Type) bool {
	switch t.Kind() {
	case reflect.String, reflect.Int, reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64,
		reflect.Uint, reflect.Uint8, reflect.Uint16, reflect.Uint32, reflect.Uint64:
		return true
	case reflect.Slice:
		return t.Elem().Kind() == reflect.Uint8
	}
	return gocodec.TextKey(t)
}

// keyOf returns the entry key of a value: the text of its key field, prefixed with {routing value}
// if T has a routing field and the key has no {tag} of its own.
func (c *codec[T]) keyOf(v *T) []byte {
	f := reflect.ValueOf(v).Elem()
	key := keyOf(f.Field(c.key))
	if c.routing < 0 {
		return key
	}
	return routedKey(keyOf(f.Field(c.routing)), key)
}

// RoutedKey is the key of an entry in a space with a routing field. Entries whose routing values
// have the same text share a partition. Both fields must have types that [Key] accepts. The stored
// key is "{Routing}Key", or just Key if that already contains a {tag}.
type RoutedKey struct {
	Routing, Key any
}

func routedKey(routing, key []byte) []byte {
	if open := bytes.IndexByte(key, '{'); open >= 0 && bytes.IndexByte(key[open+1:], '}') > 0 {
		return key
	}
	return fmt.Appendf(nil, "{%s}%s", routing, key)
}

// unrouted strips the {tag} prefix that routedKey adds.
func unrouted(key []byte) []byte {
	if end := bytes.IndexByte(key, '}'); end > 1 && key[0] == '{' && end+1 < len(key) {
		return key[end+1:]
	}
	return key
}

// leaseOf returns the lease that a value asks for, 0 for the space's default.
func (c *codec[T]) leaseOf(v *T) (time.Duration, error) {
	if c.lease < 0 {
		return 0, nil
	}
	switch x := reflect.ValueOf(v).Elem().Field(c.lease).Interface().(type) {
	case time.Duration:
		return x, nil
	case time.Time:
		if x.IsZero() {
			return 0, nil
		}
		if d := time.Until(x); d > 0 {
			return d, nil
		}
		return 0, &space.Error{Code: space.CodeInvalid, Detail: fmt.Sprintf("the lease has ended at %s", x.Format(time.RFC3339)), Hint: "write a time to come, or the zero time for the space's default"}
	}
	panic("grid: a lease of another type")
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
	case f.Kind() != reflect.Slice:
		if text, err := gocodec.TextOf(f); err == nil {
			return text
		}
		return nil
	}
	return slices.Clone(f.Bytes())
}

// encode returns the canonical value of v.
func (c *codec[T]) encode(v *T) ([]byte, error) { return Marshal(v) }

// decode fills v from a stored value. The error names the entry.
func (c *codec[T]) decode(e space.Entry, v *T) error {
	if e.Kind != space.KindFields {
		return c.inEntry(e, &space.Error{Code: space.CodeWrongKind, Detail: "the entry holds bytes, not fields"})
	}
	err := Unmarshal(e.Value, v)
	if err != nil {
		if value, ok := c.withTypedKey(e.Value); ok {
			err = Unmarshal(value, v)
		}
	}
	return c.inEntry(e, err)
}

// inEntry adds the key of an entry to an error of decoding it, or returns nil. Without e.Key it uses
// the key field.
func (c *codec[T]) inEntry(e space.Entry, err error) error {
	if err == nil {
		return nil
	}
	if field, ok := msgp.Field(e.Value, c.keyName); ok && e.Key == nil {
		e.Key, _ = KeyOf(field)
	}
	cause, ok := errors.AsType[*space.Error](err)
	if !ok || e.Key == nil {
		return err
	}
	return &space.Error{Code: cause.Code, Detail: fmt.Sprintf("entry %q: %s", e.Key, cause.Detail), Hint: cause.Hint}
}

// withTypedKey converts a key field that holds text to the type of T's key field. The field is
// filled in as text when a writer supplies only the key.
func (c *codec[T]) withTypedKey(fields []byte) ([]byte, bool) {
	field, _ := msgp.Field(fields, c.keyName)
	text, _, err := msgp.ReadString(field)
	if err != nil {
		return nil, false
	}
	key, err := c.keyField(unrouted(text))
	if err == nil {
		field, err = valueOf(key)
	}
	if err == nil {
		fields, err = msgp.SetField(nil, fields, c.keyName, field)
	}
	return fields, err == nil
}

// Marshal returns the canonical msgpack encoding of a Go value. Structs become maps keyed by the
// names in their grid tags; the package comment describes the stored form of other types.
//
// Errors name the field. A value above 1 MiB is ErrTooLarge. A value that is nested more than 16
// levels deep, contains itself or would not survive a round trip is ErrInvalid.
func Marshal(v any) ([]byte, error) { return gocodec.Marshal(v) }

// unstorable returns the error for a value that msgp rejects. The hint is used unless the value is
// too large.
func unstorable(err error, hint string) error {
	if errors.Is(err, msgp.ErrTooLarge) {
		return &space.Error{Code: space.CodeTooLarge, Detail: err.Error(), Hint: "split it over several entries"}
	}
	return &space.Error{Code: space.CodeInvalid, Detail: err.Error(), Hint: hint}
}

// Unmarshal decodes msgpack from any source into the value that v points to. It applies lossless
// conversions, as a write to a declared field does: 5.0 and "5" decode into an int, RFC 3339 text
// into a time.Time, and nil into the zero value. A float32 is rounded to the nearest value.
//
// A value that cannot be converted is ErrWrongKind. The error names the field, the stored type and
// the Go type.
func Unmarshal(b []byte, v any) error { return gocodec.Unmarshal(b, v) }
