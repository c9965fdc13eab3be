package client

import (
	"github.com/spacegrid/spacegrid/grid/internal/typed"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/gocodec"
)

// Where parses a condition in the syntax of package predicate, such as Where("price < ?", 20). The call
// that uses the condition returns a syntax error, as ErrInvalid.
func Where(text string, args ...any) Condition { return typed.Where(text, args...) }

// If is Where as a precondition: a change fails with ErrUnmet, without effect, unless the entry matches.
func If(text string, args ...any) Condition { return typed.Where(text, args...) }

// Set sets the value at a path, such as "owner.name".
func Set(path string, v any) Mutation { return typed.NewMutationWith("set", space.MutSet, path, v) }

// Unset removes a field or an array element, if there is one.
func Unset(path string) Mutation { return typed.NewMutation("unset", space.MutUnset, path) }

// Default sets a value if there is none.
func Default(path string, v any) Mutation {
	return typed.NewMutationWith("default", space.MutDefault, path, v)
}

// Add adds n to a number. A missing value counts as 0. The methods Min and Max of the result set bounds,
// beyond which the change fails with ErrRange.
func Add[N Number](path string, n N) Addition[N] { return typed.Add(path, n) }

// AddDecimal adds an amount exactly to a field that is declared as a decimal; for any other it is ErrInvalid.
// The amount, and the bounds Min and Max of the result, may be of a type whose MarshalText writes a number,
// a string such as "0.20", an integer or a float. A missing value counts as 0. A sum that the field's type
// cannot hold fails with ErrRange, and an addition to NaN with ErrWrongKind.
func AddDecimal(path string, amount any) DecimalAddition { return typed.AddDecimal(path, amount) }

// Append appends text to a string or to bytes.
func Append(path, text string) Mutation { return typed.Append(path, text) }

// Push appends an element to an array.
func Push(path string, v any) Mutation { return typed.NewMutationWith("push", space.MutPush, path, v) }

// Insert appends an element to an array unless an equal one is present.
func Insert(path string, v any) Mutation {
	return typed.NewMutationWith("insert", space.MutInsert, path, v)
}

// Remove removes all array elements that equal v.
func Remove(path string, v any) Mutation {
	return typed.NewMutationWith("remove", space.MutRemove, path, v)
}

// Lowest keeps a running minimum: it sets the value if the current one is missing or greater.
func Lowest(path string, v any) Mutation {
	return typed.NewMutationWith("lowest", space.MutLowest, path, v)
}

// Highest keeps a running maximum: it sets the value if the current one is missing or smaller.
func Highest(path string, v any) Mutation {
	return typed.NewMutationWith("highest", space.MutHighest, path, v)
}

// Key encodes a string, []byte, an integer, a [RoutedKey] or a type like a UUID as a key. Other types are
// ErrInvalid.
func Key(key any) ([]byte, error) { return typed.Key(key) }

// Marshal returns the canonical msgpack encoding of a Go value. Errors name the field.
func Marshal(v any) ([]byte, error) { return gocodec.Marshal(v) }

// Unmarshal decodes msgpack into the value that v points to. A value that does not fit is ErrWrongKind.
func Unmarshal(b []byte, v any) error { return gocodec.Unmarshal(b, v) }
