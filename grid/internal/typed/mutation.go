package typed

import (
	"errors"
	"fmt"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/predicate"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/entry/gocodec"
)

// Mutation changes one value inside an entry: see grid.Mutation.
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

// NewMutation builds a mutation for a path. what names it in errors.
func NewMutation(what string, code space.MutationCode, path string) Mutation {
	m := Mutation{what: what, path: path}
	steps, err := SplitPath(path)
	if err != nil {
		m.err = err
		return m
	}
	m.m = space.Mutation{Code: code, Field: steps[0], Path: steps[1:]}
	return m
}

// NewMutationWith builds a mutation that takes a value.
func NewMutationWith(what string, code space.MutationCode, path string, v any) Mutation {
	m := NewMutation(what, code, path)
	if m.err == nil {
		m.arg, m.err = gocodec.NewArgument(v)
		m.m.Arg = m.arg.Value
	}
	return m
}

// SplitPath implements grid.SplitPath.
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

// Append implements grid.Append.
func Append(path, text string) Mutation {
	m := NewMutation("append", space.MutAppend, path)
	m.m.Arg = []byte(text)
	return m
}

// Number is the set of types that [Add] accepts.
type Number interface {
	~int | ~int8 | ~int16 | ~int32 | ~int64 | ~uint | ~uint8 | ~uint16 | ~uint32 | ~uint64 | ~float32 | ~float64
}

// Addition is the mutation that [Add] returns. Min and Max set bounds on it.
type Addition[N Number] struct{ m Mutation }

// Add implements grid.Add.
func Add[N Number](path string, n N) Addition[N] {
	m := NewMutation("add", space.MutAdd, path)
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
