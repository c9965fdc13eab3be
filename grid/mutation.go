package grid

import (
	"github.com/spacegrid/spacegrid/grid/internal/typed"
	"github.com/spacegrid/spacegrid/grid/space"
)

// SplitPath returns the steps of a path: see [Mutation]. The first is the name of
// a field of the entry.
func SplitPath(path string) ([]string, error) { return typed.SplitPath(path) }

// Set sets a value, replacing any existing one.
func Set(path string, v any) Mutation { return typed.NewMutationWith("set", space.MutSet, path, v) }

// Unset removes a field, or an array element, shifting the later elements down. If there is no such
// field, nothing changes.
func Unset(path string) Mutation { return typed.NewMutation("unset", space.MutUnset, path) }

// Default sets a value if there is none.
func Default(path string, v any) Mutation {
	return typed.NewMutationWith("default", space.MutDefault, path, v)
}

// Append appends text to a string or to bytes. A missing value counts as an empty string.
func Append(path, text string) Mutation { return typed.Append(path, text) }

// Push appends an element to an array. A missing value counts as an empty array.
func Push(path string, v any) Mutation { return typed.NewMutationWith("push", space.MutPush, path, v) }

// Insert treats an array as a set: it appends an element unless an equal one is present. A missing
// value counts as an empty array. Numbers are compared by value, so 1 equals 1.0.
func Insert(path string, v any) Mutation {
	return typed.NewMutationWith("insert", space.MutInsert, path, v)
}

// Remove removes all array elements that equal v, compared as in [Insert]. A missing value stays
// missing.
func Remove(path string, v any) Mutation {
	return typed.NewMutationWith("remove", space.MutRemove, path, v)
}

// Lowest keeps a running minimum: it sets the value if the current one is missing or greater.
// Values of different kinds are ordered too; see msgp.Compare.
func Lowest(path string, v any) Mutation {
	return typed.NewMutationWith("lowest", space.MutLowest, path, v)
}

// Highest keeps a running maximum: it sets the value if the current one is missing or smaller.
func Highest(path string, v any) Mutation {
	return typed.NewMutationWith("highest", space.MutHighest, path, v)
}

// Add adds n to a number. A missing value counts as 0. The sum is a float if either operand is. A
// sum of integers that overflows 64 bits fails with [ErrRange]. In a grid below level 3, adding an
// integer to a float fails with [ErrWrongKind].
//
// On a decimal field the sum is exact: a float counts as its shortest digits, so 0.1 is 0.1. See [AddDecimal].
func Add[N Number](path string, n N) Addition[N] { return typed.Add(path, n) }

// AddDecimal adds an amount exactly to a field that is declared as a decimal; for any other it is ErrInvalid.
// The amount, and the bounds Min and Max of the result, may be of a type whose MarshalText writes a number,
// a string such as "0.20", an integer or a float. A missing value counts as 0. A sum that the field's type
// cannot hold fails with ErrRange, and an addition to NaN with ErrWrongKind.
func AddDecimal(path string, amount any) DecimalAddition { return typed.AddDecimal(path, amount) }

// If is a precondition: the change fails with [ErrUnmet], without effect, unless the entry matches
// the predicate. Arguments replace the question marks:
//
//	grid.If("stock >= ? and not closed", 2)
//
// The syntax is that of package predicate. A missing entry satisfies no condition, even with
// [OrCreate]. In a change by filter, a condition narrows the filter. If there are several
// conditions, all must hold.
func If(text string, args ...any) Condition { return Where(text, args...) }
