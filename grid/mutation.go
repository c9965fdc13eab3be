package grid

import (
	"errors"
	"fmt"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/predicate"
	"github.com/spacegrid/spacegrid/internal/gocodec"
	"github.com/spacegrid/spacegrid/internal/msgp"
)

// Mutation changes one value inside an entry. A path addresses the value: it consists of field
// names and zero-based array indexes, separated by dots.
//
//	"stock"        the field stock
//	"owner.name"   the field name of the map in the field owner
//	"log.0.text"   the field text of the first element of the array log
//	`"a.b".c`      the field c of the map in the field named a.b
//
// Missing maps are created when a value is put into them. A missing array element fails with
// [ErrRange]; use [Push] to add one. A path through any other type fails with [ErrWrongKind].
//
// A [Space] encodes a value in the same way as the corresponding struct field. Without a Space,
// values may be those that [FieldsOf] accepts, or structs, which are encoded as by [Marshal].
type Mutation struct {
	what, path string
	m          space.Mutation
	arg        gocodec.Argument // of a mutation that takes a value
	err        error
}

func (m Mutation) amend(op *space.Op) error {
	if m.err != nil {
		return errPath(m.what, m.path, m.err)
	}
	op.Mutations = append(op.Mutations, m.m)
	return nil
}

// mutation builds a mutation for a path.
func mutation(what string, code space.MutationCode, path string) Mutation {
	m := Mutation{what: what, path: path}
	steps, err := SplitPath(path)
	if err != nil {
		m.err = err
		return m
	}
	m.m = space.Mutation{Code: code, Field: steps[0], Path: steps[1:]}
	return m
}

func mutationWith(what string, code space.MutationCode, path string, v any) Mutation {
	m := mutation(what, code, path)
	if m.err == nil {
		m.arg, m.err = gocodec.NewArgument(v)
		m.m.Arg = m.arg.Value
	}
	return m
}

// SplitPath returns the steps of a path: see [Mutation]. The first is the name of
// a field of the entry.
func SplitPath(path string) ([]string, error) {
	steps, err := predicate.SplitPath(path)
	if err == nil && steps[0] == "" {
		err = errors.New("a field has a name")
	}
	if err != nil {
		return nil, &space.Error{Code: space.CodeInvalid, Detail: err.Error(), Hint: `a path is names with dots in between; a name with a dot in it is put in double quotes`}
	}
	return steps, nil
}

// valueOf returns the canonical form of a value.
func valueOf(v any) ([]byte, error) {
	a, err := gocodec.NewArgument(v)
	return a.Value, err
}

// Set sets a value, replacing any existing one.
func Set(path string, v any) Mutation { return mutationWith("set", space.MutSet, path, v) }

// Unset removes a field, or an array element, shifting the later elements down. If there is no such
// field, nothing changes.
func Unset(path string) Mutation { return mutation("unset", space.MutUnset, path) }

// Default sets a value if there is none.
func Default(path string, v any) Mutation { return mutationWith("default", space.MutDefault, path, v) }

// Append appends text to a string or to bytes. A missing value counts as an empty string.
func Append(path, text string) Mutation {
	m := mutation("append", space.MutAppend, path)
	m.m.Arg = []byte(text)
	return m
}

// Push appends an element to an array. A missing value counts as an empty array.
func Push(path string, v any) Mutation { return mutationWith("push", space.MutPush, path, v) }

// Insert treats an array as a set: it appends an element unless an equal one is present. A missing
// value counts as an empty array. Numbers are compared by value, so 1 equals 1.0.
func Insert(path string, v any) Mutation { return mutationWith("insert", space.MutInsert, path, v) }

// Remove removes all array elements that equal v, compared as in [Insert]. A missing value stays
// missing.
func Remove(path string, v any) Mutation { return mutationWith("remove", space.MutRemove, path, v) }

// Lowest keeps a running minimum: it sets the value if the current one is missing or greater.
// Values of different kinds are ordered too; see msgp.Compare.
func Lowest(path string, v any) Mutation { return mutationWith("lowest", space.MutLowest, path, v) }

// Highest keeps a running maximum: it sets the value if the current one is missing or smaller.
func Highest(path string, v any) Mutation { return mutationWith("highest", space.MutHighest, path, v) }

// Number is the set of types that [Add] accepts.
type Number interface {
	~int | ~int8 | ~int16 | ~int32 | ~int64 | ~uint | ~uint8 | ~uint16 | ~uint32 | ~uint64 | ~float32 | ~float64
}

// Addition is the mutation that [Add] returns. Min and Max set bounds on it.
type Addition[N Number] struct{ m Mutation }

// Add adds n to a number. A missing value counts as 0. The sum is a float if either operand is. A
// sum of integers that overflows 64 bits fails with [ErrRange]. In a grid below level 3, adding an
// integer to a float fails with [ErrWrongKind].
func Add[N Number](path string, n N) Addition[N] {
	m := mutation("add", space.MutAdd, path)
	if arg, err := numberOf(n); m.err == nil {
		if m.m.Arg, m.err = arg, err; msgp.KindOf(arg) == msgp.Float {
			m.m.Code = space.MutAddFloat
		} else {
			m.m.Offset = space.AddToAny
		}
	}
	return Addition[N]{m}
}

// Min makes the addition fail with [ErrRange], without effect, if the sum would
// be below n.
func (a Addition[N]) Min(n N) Addition[N] {
	if a.m.err == nil {
		a.m.m.Min, a.m.err = numberOf(n)
	}
	return a
}

// Max makes the addition fail with [ErrRange], without effect, if the sum would
// be above n.
func (a Addition[N]) Max(n N) Addition[N] {
	if a.m.err == nil {
		a.m.m.Max, a.m.err = numberOf(n)
	}
	return a
}

func (a Addition[N]) amend(op *space.Op) error { return a.m.amend(op) }

func numberOf[N Number](n N) ([]byte, error) {
	b, err := msgp.AppendValue(nil, n)
	if err != nil {
		return nil, err
	}
	if msgp.KindOf(b) == msgp.Int {
		if _, _, err := msgp.ReadInt(b); err != nil {
			return nil, fmt.Errorf("%v is above the range of int64", n)
		}
	}
	return b, nil
}

// If is a precondition: the change fails with [ErrUnmet], without effect, unless the entry matches
// the predicate. Arguments replace the question marks:
//
//	grid.If("stock >= ? and not closed", 2)
//
// The syntax is that of package predicate. A missing entry satisfies no condition, even with
// [OrCreate]. In a change by filter, a condition narrows the filter. If there are several
// conditions, all must hold.
func If(text string, args ...any) Condition { return Where(text, args...) }

func (c Condition) amend(op *space.Op) error {
	if errors.Is(c.err, space.ErrInvalid) {
		return c.err
	}
	if c.err != nil {
		return &space.Error{Code: space.CodeInvalid, Detail: c.err.Error()}
	}
	p := c.p
	if op.Predicate != nil {
		before, err := predicate.Decode(op.Predicate)
		if err == nil {
			p, err = predicate.And(before, p)
		}
		if err != nil {
			return &space.Error{Code: space.CodeInvalid, Detail: err.Error()}
		}
	}
	op.Predicate = p.Append(nil)
	return nil
}
