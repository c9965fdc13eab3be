package space

import (
	"errors"

	"github.com/spacegrid/spacegrid/internal/encoding/decimal"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// The mutations of decimal fields, from LevelDecimal on. [Definition.ConformDecimals] makes them of MutAdd,
// MutAddFloat, MutLowest and MutHighest. They need no definition to be applied, so a transaction or a view
// computes what the partition does. Arg, Min and Max are numbers or numeric text.
const (
	// MutAddDecimal adds Arg exactly, and stores text. Offset is the field's precision times 256, plus its
	// scale. A sum that does not fit is CodeRange, and a field that is NaN or no number CodeWrongKind.
	MutAddDecimal MutationCode = 16
	// MutLowestDecimal is MutLowest in the order of decimals.
	MutLowestDecimal MutationCode = 17
	// MutHighestDecimal is MutHighest in the order of decimals.
	MutHighestDecimal MutationCode = 18
)

func (m *Mutation) ofDecimal() bool { return m.Code >= MutAddDecimal && m.Code <= MutHighestDecimal }

func (m *Mutation) decimalType() decimal.Type {
	return decimal.Type{Precision: uint8(m.Offset >> 8), Scale: uint8(m.Offset)}
}

// validateDecimal is validateBounds for a mutation of a decimal.
func (m *Mutation) validateDecimal() *Error {
	for _, v := range [][]byte{m.Arg, m.Min, m.Max} {
		if _, err := decimal.FromValue(v); v != nil && (err != nil || !msgp.IsCanonical(v)) {
			return m.refuse(CodeInvalid, spell(v)+" is no decimal", "write a number such as 12.50")
		}
	}
	switch {
	case m.Code != MutAddDecimal && (m.Min != nil || m.Max != nil):
		return m.refuse(CodeInvalid, "only an addition has bounds", "")
	case m.Min != nil && m.Max != nil && decimal.CompareValues(m.Min, m.Max) > 0:
		return m.refuse(CodeInvalid, "the lower bound is above the upper", "")
	}
	return nil
}

// decimalAt applies a mutation of a decimal to a place in value.
func (m *Mutation) decimalAt(dst, value []byte, at *msgp.Place) ([]byte, Code) {
	arg, err := decimal.FromValue(m.Arg)
	if err != nil {
		return nil, CodeInvalid
	}
	var old decimal.Number
	v, present := at.Value()
	if present = present && msgp.KindOf(v) != msgp.Nil; present {
		if old, err = decimal.FromValue(v); err != nil {
			return nil, CodeWrongKind
		}
	}
	switch {
	case m.Code == MutAddDecimal:
		var code Code
		if arg, code = m.sumDecimal(old, arg); code != OK {
			return nil, code
		}
	case present && (m.Code == MutLowestDecimal && old.Compare(arg) <= 0 || m.Code == MutHighestDecimal && old.Compare(arg) >= 0):
		return append(dst, value...), OK
	}
	var buffer [MaxDecimalDigits + 8]byte
	out, err := at.Set(dst, arg.AppendValue(buffer[:0]))
	return out, editCode(err)
}

func (m *Mutation) sumDecimal(old, arg decimal.Number) (decimal.Number, Code) {
	if !m.decimalType().Valid() {
		return old, CodeInvalid
	}
	sum, err := m.decimalType().Add(old, arg)
	switch {
	case err == nil:
	case errors.Is(err, decimal.ErrNotFinite):
		return sum, CodeWrongKind
	default:
		return sum, CodeRange
	}
	if code := checkDecimalBound(sum, m.Min, -1); code != OK {
		return sum, code
	}
	return sum, checkDecimalBound(sum, m.Max, 1)
}

// checkDecimalBound fails if a sum compares with a bound, which may be nil, as beyond says.
func checkDecimalBound(sum decimal.Number, bound []byte, beyond int) Code {
	if bound == nil {
		return OK
	}
	switch limit, err := decimal.FromValue(bound); {
	case err != nil:
		return CodeInvalid
	case sum.Compare(limit) == beyond:
		return CodeRange
	}
	return OK
}
