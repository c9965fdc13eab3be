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

// codec turns values of a struct type into entries and back, as its tags say.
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

// keyOf returns the entry key of a value: the text of its key field, behind the
// {text of its routing field} if there is one and the key has no {tag} itself.
func (c *codec[T]) keyOf(v *T) []byte {
	f := reflect.ValueOf(v).Elem()
	key := keyOf(f.Field(c.key))
	if c.routing < 0 {
		return key
	}
	return routedKey(keyOf(f.Field(c.routing)), key)
}

// RoutedKey is the key of an entry in a space with a routing field: entries whose
// routing fields have the same text lie in one partition. Both are of types
// that [Key] takes. The entry's key is "{Routing}Key", or Key as it is if that
// has a {tag} already.
type RoutedKey struct {
	Routing, Key any
}

func routedKey(routing, key []byte) []byte {
	if open := bytes.IndexByte(key, '{'); open >= 0 && bytes.IndexByte(key[open+1:], '}') > 0 {
		return key
	}
	return fmt.Appendf(nil, "{%s}%s", routing, key)
}

// unrouted returns a key without the {tag} that routedKey puts before it.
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

// withTypedKey returns fields whose key field has T's type, if it holds such a key as text:
// so it is filled in for a writer that names the key alone.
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

// Marshal returns the canonical msgpack form of a Go value. Structs become maps under the names in
// their grid tags; the package comment describes the stored form of other types.
//
// The error names the field. It is ErrTooLarge above 1 MiB, and otherwise ErrInvalid: for a value that
// is nested more than 16 deep or contains itself, and for one that would not be read back as it is.
func Marshal(v any) ([]byte, error) { return gocodec.Marshal(v) }

// unstorable is the refusal of a value that msgp does not take. The hint is for all
// but its size.
func unstorable(err error, hint string) error {
	if errors.Is(err, msgp.ErrTooLarge) {
		return &space.Error{Code: space.CodeTooLarge, Detail: err.Error(), Hint: "split it over several entries"}
	}
	return &space.Error{Code: space.CodeInvalid, Detail: err.Error(), Hint: hint}
}

// Unmarshal fills the value that v points to from msgpack, which may come from anywhere. It converts
// where nothing is lost, as a write to a declared field does: 5.0 and "5" fit an int, RFC 3339 text
// fits a time.Time, and nil gives the zero value. A float32 gets the nearest value that it has.
//
// What does not fit is ErrWrongKind; the error names the field, the stored type and the Go type.
func Unmarshal(b []byte, v any) error { return gocodec.Unmarshal(b, v) }
