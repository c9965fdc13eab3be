package grid

import (
	"github.com/spacegrid/spacegrid/grid/internal/typed"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/gocodec"
)

// Version is an entry's version: the sequence number of the change that wrote it, within its
// partition. It never repeats within a partition's history.
type Version = space.Seq

// Kind is the encoding of an entry's value.
type Kind = space.Kind

// The kinds of a value.
const (
	Bytes  = space.KindBytes  // opaque bytes
	Fields = space.KindFields // a canonical msgpack map of named fields
)

// Forever requests a lease that never expires, even in a space with a default lease.
const Forever = space.Forever

// Marshal returns the canonical msgpack encoding of a Go value. Structs become maps keyed by the
// names in their grid tags; the package comment describes the stored form of other types.
//
// Errors name the field. A value above 1 MiB is ErrTooLarge. A value that is nested more than 16
// levels deep, contains itself or would not survive a round trip is ErrInvalid.
func Marshal(v any) ([]byte, error) { return gocodec.Marshal(v) }

// Unmarshal decodes msgpack from any source into the value that v points to. It applies lossless
// conversions, as a write to a declared field does: 5.0 and "5" decode into an int, RFC 3339 text
// into a time.Time, and nil into the zero value. A float32 is rounded to the nearest value.
//
// A value that cannot be converted is ErrWrongKind. The error names the field, the stored type and
// the Go type.
func Unmarshal(b []byte, v any) error { return gocodec.Unmarshal(b, v) }

// FieldsOf encodes named fields as the canonical value of an entry. The values may be nil,
// booleans, integers, floats, strings, []byte, time.Time, and []any or map[string]any of these.
func FieldsOf(fields map[string]any) ([]byte, error) { return typed.FieldsOf(fields) }

// Key encodes a value as a key. It accepts a string, []byte, an integer, a RoutedKey, Keys, or an array
// or struct that has MarshalText and UnmarshalText, such as a UUID. Other types, including times,
// are ErrInvalid.
func Key(key any) ([]byte, error) { return typed.Key(key) }

// KeyOf converts a field's canonical value to a key: strings and bytes unchanged, integers as
// decimal text.
func KeyOf(value []byte) ([]byte, error) { return typed.KeyOf(value) }

// Where parses a condition, such as
//
//	grid.Where("price < ? and section = ?", 20, "A")
//
// The syntax is that of package predicate: comparisons, in, between, prefix, contains and is null,
// combined with and, or and not, over fields, constants and arithmetic. Arguments replace the
// placeholders ?, $1 or :name. A syntax error is returned by the call that uses the condition. It
// matches ErrInvalid and wraps a *predicate.Error with the position.
//
// A [Space] converts arguments and constants to the stored form of their fields, so you can match a
// UUID by its value or its text. A comparison that the stored form does not support is ErrInvalid,
// and the error names the field.
func Where(text string, args ...any) Condition { return typed.Where(text, args...) }
