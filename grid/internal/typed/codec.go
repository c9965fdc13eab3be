package typed

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/compositekey"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
	"github.com/spacegrid/spacegrid/internal/entry/declared"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

// Codec converts between values of a struct type and entries, according to the type's tags. Its methods take a
// value v as a pointer to the layout's GoType, which their comments call T. A type parameter would have all of them
// compiled again for each struct.
type Codec struct {
	*Layout
}

// NewCodec returns the codec of a struct type, or ErrInvalid if its tags are wrong.
func NewCodec(t reflect.Type) (Codec, error) {
	l, err := layoutOf(t)
	return Codec{l}, err
}

// entryKey returns the key of v, whose encoding is value.
func (c *Codec) entryKey(def *space.Definition, v any, value []byte) ([]byte, error) {
	switch table := private.Space.IsRoutedTable(def); {
	case table && c.composite():
		return c.spell(def, value)
	case table:
		return declared.TableKeyIn(def, keyOf(reflect.ValueOf(v).Elem().Field(c.key)), value)
	case !c.composite():
		return declared.Route(def, c.KeyOf(v), value), nil
	}
	key, err := c.spell(def, value)
	return declared.Route(def, key, value), err
}

// KeyOf returns the entry key of a value, unless that is composite: the text of its key field, prefixed with
// {routing value} if T has a routing field and the key has no {tag} of its own.
func (c *Codec) KeyOf(v any) []byte {
	f := reflect.ValueOf(v).Elem()
	key := keyOf(f.Field(c.key))
	if c.routing < 0 {
		return key
	}
	return RouteKey(keyOf(f.Field(c.routing)), key)
}

// LeaseOf returns the lease that a value asks for, 0 for the space's default.
func (c *Codec) LeaseOf(v any) (time.Duration, error) {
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
		return 0, private.Space.Unfit(&space.Error{Code: space.CodeInvalid, Detail: fmt.Sprintf("the lease has ended at %s", x.Format(time.RFC3339)), Hint: "write a time to come, or the zero time for the space's default"})
	}
	panic("grid: a lease of another type")
}

// Entry encodes a value for writing to the space def, whose current definition may be nil. It is Encode followed
// by FinishValue.
func (c *Codec) Entry(def, current *space.Definition, v any, stored []byte) (Entry, error) {
	e, err := c.Encode(c.KeyDefinition(def, current), v)
	if err != nil {
		return Entry{}, err
	}
	return c.FinishValue(current, v, e, stored)
}

// Encode returns the key, the lease and the fields of a value.
func (c *Codec) Encode(def *space.Definition, v any) (Entry, error) {
	if err := c.checkColumns(nil); err != nil {
		return Entry{}, err
	}
	value, err := c.marshal(v)
	if err != nil {
		return Entry{}, err
	}
	key, err := c.entryKey(def, v, value)
	if err != nil {
		return Entry{}, err
	}
	lease, err := c.LeaseOf(v)
	return Entry{Key: key, Value: value, Kind: space.KindFields, Lease: lease}, err
}

// Finish is FinishValue for an encoding whose value is not at hand.
func (c *Codec) Finish(current *space.Definition, e Entry, stored []byte) (Entry, error) {
	return c.FinishValue(current, nil, e, stored)
}

// FinishValue merges the encoding of v with the stored fields that it was read from, which may be nil. It then
// converts the result to the declared types, and rejects it if T could not decode that. The merge comes first,
// because the zero that stands for a null may not fit its declared type.
func (c *Codec) FinishValue(current *space.Definition, v any, e Entry, stored []byte) (_ Entry, err error) {
	e.Value, err = c.merged(current, v, stored, e.Value)
	if err != nil || current == nil || len(current.Fields) == 0 {
		return e, err
	}
	value := e.Value
	if e.Value, err = declared.Value(current, e.Key, e.Kind, value); err != nil || bytes.Equal(e.Value, value) {
		return e, err
	}
	if _, err := c.Plan.UnmarshalEntry(e.Value, reflect.New(c.GoType).Interface()); err != nil {
		return Entry{}, &space.Error{
			Code: space.CodeInvalid, Detail: fmt.Sprintf("%s could not read this entry in the types that space %q declares: %v", c.GoType, current.Name, err),
			Hint: "give its fields the declared types",
		}
	}
	return e, nil
}

// Decode fills v from a stored value. The error names the entry.
func (c *Codec) Decode(e space.Entry, v any) error {
	if e.Kind.IsStructure() {
		return c.inEntry(e, &space.Error{
			Code: space.CodeWrongKind, Detail: "the entry is a " + structure.Kind(e.Kind).String() + ", not fields", Hint: "read it as a structure",
		})
	}
	if e.Kind != space.KindFields {
		return c.inEntry(e, &space.Error{Code: space.CodeWrongKind, Detail: "the entry holds bytes, not fields"})
	}
	err := c.unmarshal(e.Value, v)
	if err != nil {
		if value, ok := c.withTypedKey(e.Value); ok {
			err = c.unmarshal(value, v)
		}
	}
	if err == nil {
		err = c.checkColumns(e.Value)
	}
	return c.inEntry(e, err)
}

// DecodeEntry is Decode for an entry of the API.
func (c *Codec) DecodeEntry(e Entry, v any) error {
	return c.Decode(space.Entry{Key: e.Key, Value: e.Value, Kind: e.Kind}, v)
}

// inEntry adds the key of an entry to an error of decoding it, or returns nil. Without e.Key it uses
// the key field.
func (c *Codec) inEntry(e space.Entry, err error) error {
	if err == nil {
		return nil
	}
	if e.Key == nil {
		e.Key, _ = compositekey.Of(e.Value, c.keyParts)
	}
	cause, ok := errors.AsType[*space.Error](err)
	if !ok || e.Key == nil {
		return err
	}
	return &space.Error{Code: cause.Code, Detail: fmt.Sprintf("entry %q: %s", e.Key, cause.Detail), Hint: cause.Hint}
}

// withTypedKey converts a key field that holds text to the type of T's key field. The field is
// filled in as text when a writer supplies only the key.
func (c *Codec) withTypedKey(fields []byte) ([]byte, bool) {
	field, _ := msgp.Field(fields, c.keyName)
	text, _, err := msgp.ReadString(field)
	if err != nil || c.composite() {
		return nil, false
	}
	key, err := c.KeyField(unrouted(text))
	if err == nil {
		field, err = valueOf(key)
	}
	if err == nil {
		fields, err = msgp.SetField(nil, fields, c.keyName, field)
	}
	return fields, err == nil
}

// unstorable returns the error for a value that msgp rejects. The hint is used unless the value is
// too large.
func unstorable(err error, hint string) error {
	if errors.Is(err, msgp.ErrTooLarge) {
		return &space.Error{Code: space.CodeTooLarge, Detail: err.Error(), Hint: "split it over several entries"}
	}
	return &space.Error{Code: space.CodeInvalid, Detail: err.Error(), Hint: hint}
}
