package gocodec

import (
	"fmt"
	"math"
	"reflect"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/predicate"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/entry/declared"
)

// at returns the plan of the field at a path, behind all pointers. It is nil if the type says nothing of
// the path: known is false if a struct lacks a field, and failed is set if the path leads through
// something that has no parts.
func (p *Plan) at(path []string) (field *Plan, known bool, failed *fieldFailure) {
	for _, step := range path {
		switch p = p.direct(); {
		case p.free(), p.form == JSON, p.asArray:
			return nil, true, nil
		case p.record():
			f := p.byName[step]
			if f == nil {
				return nil, false, nil
			}
			p = f.plan
		case !p.structural() || p.elem == nil:
			return nil, true, p.unsuited("has no part %q", step)
		case p.kind == kindMap:
			if _, failed := p.key.read(msgp.AppendString(nil, step), reflect.New(p.key.goType).Elem()); failed != nil {
				return nil, true, failed
			}
			p = p.elem
		default:
			p = p.elem
		}
	}
	return p.direct(), true, nil
}

func (p *Plan) unsuited(format string, args ...any) *fieldFailure {
	return &fieldFailure{
		code: space.CodeWrongKind, detail: fmt.Sprintf("%s ", p.goType) + fmt.Sprintf(format, args...), hint: "set the field as a whole, or use Update",
	}
}

// Check makes a mutation leave an entry that the type can read, or fails. It converts the argument to
// the stored form of the field, and bounds a sum by the range of the field's integer type. a is the
// argument of a mutation that takes a value. known is false, and m unchanged, if the type lacks the field.
func (p *Plan) Check(m *space.Mutation, a Argument) (known bool, err error) {
	if m.Code == space.MutUnset {
		return true, nil
	}
	field, known, failed := p.byField(m)
	if field != nil {
		failed = field.check(m, a)
	}
	return known, failed.err()
}

func (p *Plan) byField(m *space.Mutation) (field *Plan, known bool, failed *fieldFailure) {
	var room [4]string
	return p.at(append(append(room[:0], m.Field), m.Path...))
}

func (p *Plan) check(m *space.Mutation, a Argument) (failed *fieldFailure) {
	switch m.Code {
	case space.MutLowest, space.MutHighest:
		if !p.ordered() {
			return p.notNumber()
		}
		m.Arg, failed = p.convert(a)
		return failed.ofValue()
	case space.MutSet, space.MutDefault:
		m.Arg, failed = p.convert(a)
		return failed.ofValue()
	}
	switch {
	case p.free():
		return nil
	case p.form == Nullable:
		return p.listed[0].plan.direct().check(m, a)
	case m.Code == space.MutAddDecimal, p.form == Decimal && (m.Code == space.MutAdd || m.Code == space.MutAddFloat):
		return nil // the space's declaration decides
	case m.Code == space.MutAdd, m.Code == space.MutAddFloat:
		return p.checkAdd(m)
	case m.Code == space.MutAppend:
		if p.kind != kindString && (p.kind != kindBytes || !p.structural()) {
			return p.unsuited("is not text")
		}
		return nil
	case p.kind != kindSlice || !p.structural():
		return p.unsuited("is not a slice")
	}
	element, failed := p.elem.convert(a)
	switch failed = failed.ofValue(); {
	case failed == nil:
		m.Arg = element
	case m.Code != space.MutRemove: // removing what does not fit can only repair the entry
		return failed
	}
	return nil
}

func (p *Plan) checkAdd(m *space.Mutation) *fieldFailure {
	switch {
	case p.structural() && (p.kind == kindFloat || p.kind == kindString || p.kind == kindBytes):
		return nil // the grid also adds to decimal text
	case p.structural() && p.numberKind(), p.whole && !p.numberKind() && (p.writes == byText || p.form != Default):
	case p.numeric:
		return p.unsuited("cannot be added to where it is stored: the sum might be rounded")
	default:
		return p.unsuited("is not a number")
	}
	if m.Code == space.MutAddFloat {
		whole := declared.Exactly(predicate.Int, m.Arg)
		if whole == nil {
			return invalid("add a whole number", "%s does not fit %s", declared.Excerpt(m.Arg), p.goType)
		}
		m.Code, m.Offset, m.Arg = space.MutAdd, space.AddToAny, whole
	}
	if p.kind == kindUint {
		m.Min = tighter(m.Min, msgp.AppendInt(nil, 0), 1)
	}
	if !p.numberKind() || p.goType.Bits() == 64 {
		return nil // the sum has 64 bits too
	}
	highest := int64(math.MaxInt64) >> (63 - p.goType.Bits())
	if p.kind == kindInt {
		highest >>= 1
		m.Min = tighter(m.Min, msgp.AppendInt(nil, -highest-1), 1)
	}
	m.Max = tighter(m.Max, msgp.AppendInt(nil, highest), -1)
	return nil
}

// tighter returns the given bound if it compares with the limit as order says, and otherwise the limit.
func tighter(given, limit []byte, order int) []byte {
	if given != nil && msgp.Compare(given, limit) == order {
		return given
	}
	return limit
}
