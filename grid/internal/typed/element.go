package typed

import (
	"bytes"
	"fmt"
	"reflect"
	"strconv"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/predicate"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/entry/gocodec"
)

// streamField is the name under which a stream stores a value that has no fields of its own.
const streamField = "value"

// EncodeElement returns the item of a list, or the member of a set, for a value. Strings and byte
// slices are stored as they are, numbers as decimal text, and all else as canonical msgpack. Numbers
// are text because a digit is valid msgpack too: a Redis client's "5" would be read as 53.
func EncodeElement[T any](value T) ([]byte, error) {
	switch v := reflect.ValueOf(&value).Elem(); {
	case v.Kind() == reflect.String:
		return []byte(v.String()), nil
	case isBytes(v):
		return v.Bytes(), nil
	case v.CanInt():
		return strconv.AppendInt(nil, v.Int(), 10), nil
	case v.CanUint():
		return strconv.AppendUint(nil, v.Uint(), 10), nil
	case v.CanFloat():
		return strconv.AppendFloat(nil, v.Float(), 'g', -1, v.Type().Bits()), nil
	}
	return gocodec.Marshal(value)
}

func isBytes(v reflect.Value) bool {
	return v.Kind() == reflect.Slice && v.Type().Elem().Kind() == reflect.Uint8
}

// EncodeElements is EncodeElement for several values.
func EncodeElements[T any](values []T) (encoded [][]byte, err error) {
	encoded = make([][]byte, len(values))
	for i := range values {
		if encoded[i], err = EncodeElement(values[i]); err != nil {
			return nil, err
		}
	}
	return encoded, nil
}

// DecodeElement is the inverse of EncodeElement. The value shares no memory with b.
func DecodeElement[T any](b []byte) (value T, err error) {
	switch v := reflect.ValueOf(&value).Elem(); {
	case v.Kind() == reflect.String:
		v.SetString(string(b))
	case isBytes(v):
		v.SetBytes(bytes.Clone(b))
	case v.CanInt():
		var n int64
		n, err = strconv.ParseInt(string(b), 10, v.Type().Bits())
		v.SetInt(n)
	case v.CanUint():
		var n uint64
		n, err = strconv.ParseUint(string(b), 10, v.Type().Bits())
		v.SetUint(n)
	case v.CanFloat():
		var f float64
		f, err = strconv.ParseFloat(string(b), v.Type().Bits())
		v.SetFloat(f)
	default:
		return DecodeValue[T](b)
	}
	if err != nil {
		return *new(T), errUnfitElement[T](b)
	}
	return value, nil
}

func errUnfitElement[T any](b []byte) error {
	var none T
	return &space.Error{
		Code: space.CodeWrongKind, Detail: fmt.Sprintf("the element %.32q does not fit %T", b, none), Hint: "read it as a string or as []byte",
	}
}

// DecodeValue decodes one msgpack value. Bytes that are no msgpack, such as the text that a Redis
// client has stored, are ErrWrongKind.
func DecodeValue[T any](b []byte) (v T, err error) {
	if msgp.Check(b) != nil {
		return *new(T), errUnfitElement[T](b)
	}
	err = gocodec.Unmarshal(b, &v)
	return v, err
}

// DecodePopped is DecodeElement for an element that was removed from the structure under key. If it
// fails it returns the element in the error, because no other copy exists.
func DecodePopped[T any](key, b []byte) (T, error) {
	v, err := DecodeElement[T](b)
	if err != nil {
		return v, &UnfitError{Entry: Detach(Entry{Key: key, Value: b}), Reason: err, outcome: outcomePopped}
	}
	return v, nil
}

const outcomePopped unfitOutcome = "has lost the popped element: only this error still has it, as an UnfitError"

func hasFields[T any]() bool {
	stored, _ := gocodec.For(reflect.TypeFor[T]()).Stored()
	return stored == predicate.Map
}

// EncodeStreamEntry returns the array of names and values that a stream stores for a value: the
// fields of a struct or map, and otherwise a single one.
func EncodeStreamEntry[T any](v T) ([]byte, error) {
	b, err := gocodec.Marshal(v)
	if err != nil {
		return nil, err
	}
	if !hasFields[T]() {
		return append(msgp.AppendString(msgp.AppendArrayHeader(nil, 2), streamField), b...), nil
	}
	n, pairs, err := msgp.ReadMapHeader(b)
	if err != nil || n == 0 {
		return nil, &space.Error{Code: space.CodeInvalid, Detail: "an entry of a stream without fields", Hint: "give it at least one"}
	}
	return append(msgp.AppendArrayHeader(nil, 2*n), pairs...), nil
}

// DecodeStreamEntry is the inverse of EncodeStreamEntry. The name of a single field is ignored.
func DecodeStreamEntry[T any](b []byte) (v T, err error) {
	n, pairs, err := msgp.ReadArrayHeader(b)
	if err == nil && hasFields[T]() {
		return DecodeValue[T](append(msgp.AppendMapHeader(nil, n/2), pairs...))
	}
	if err == nil && n == 2 {
		if value, err := msgp.Skip(pairs); err == nil {
			return DecodeValue[T](value)
		}
	}
	return v, &space.Error{
		Code: space.CodeWrongKind, Detail: fmt.Sprintf("an entry of %d fields is no %T", n/2, v), Hint: "read it as a struct or a map",
	}
}
