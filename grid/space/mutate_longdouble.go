package space

import (
	"math"

	"github.com/spacegrid/spacegrid/internal/encoding/longdouble"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// From LevelEviction on, the Arg of a MutAddFloat may be a string with a decimal number. The sum then has the precision
// of Redis: see package internal/encoding/longdouble. Text keeps all digits of it, and a number becomes the nearest float.

// addsLongDouble reports whether a mutation is such a MutAddFloat.
func (m *Mutation) addsLongDouble(level Level) bool {
	return m.Code == MutAddFloat && level >= LevelEviction && msgp.KindOf(m.Arg) == msgp.String
}

// sumText appends, as decimal text, Arg added to a number that is given as such, or is nil for 0.
func (m *Mutation) sumText(dst, decimal []byte, level Level) ([]byte, Code) {
	var room numberRoom
	if !m.addsLongDouble(level) {
		sum, code := m.sum(room[:0], nil, decimal, level)
		if code != OK {
			return nil, code
		}
		return appendDecimal(dst, sum), OK
	}
	sum, code := m.longDoubleSum(decimal)
	if code != OK {
		return nil, code
	}
	return sum.Append(dst), m.within(msgp.AppendFloat(room[:0], sum.Float64()))
}

// sumNearestFloat is sumFloat for a sum of long doubles. A float counts as its shortest decimal text, which clients see.
func (m *Mutation) sumNearestFloat(dst, number []byte) ([]byte, Code) {
	var decimal []byte
	if _, _, err := msgp.ReadInt(number); err != nil && msgp.KindOf(number) == msgp.Int {
		return dst, CodeRange
	}
	if number != nil {
		decimal = appendDecimal(nil, number)
	}
	sum, code := m.longDoubleSum(decimal)
	if code != OK {
		return dst, code
	}
	return msgp.AppendFloat(dst, sum.Float64()), OK
}

func (m *Mutation) longDoubleSum(decimal []byte) (longdouble.Number, Code) {
	sum, ok := longdouble.Parse(textOf(m.Arg))
	if !ok {
		return sum, CodeInvalid
	}
	if decimal != nil {
		old, ok := longdouble.Parse(decimal)
		if !ok {
			return sum, CodeWrongKind
		}
		sum = sum.Add(old)
	}
	if math.IsInf(sum.Float64(), 0) {
		return sum, CodeRange
	}
	return sum, OK
}
