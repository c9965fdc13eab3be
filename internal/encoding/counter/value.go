package counter

import (
	"strconv"

	"github.com/spacegrid/spacegrid/internal/encoding/decimal"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// Number returns the value of a counter's field, which is 0 if that is absent or null. It reports false unless it is a
// finite number.
func Number(value []byte) (n decimal.Number, ok bool) {
	if isNull(value) {
		return n, true
	}
	n, err := decimal.FromValue(value)
	return n, err == nil && n.Finite()
}

func isNull(value []byte) bool { return value == nil || msgp.KindOf(value) == msgp.Nil }

// Difference returns what a change from one value to another adds. It reports false unless both are finite numbers.
func Difference(before, after []byte) (decimal.Number, bool) {
	from, fromOK := Number(before)
	to, toOK := Number(after)
	difference, err := to.Add(from.Neg())
	return difference, fromOK && toOK && err == nil
}

// Add returns the encoded sum of a value and a difference, or nil unless that is a finite number. It is an integer, except
// for a value that is stored as a decimal, or a sum that no integer holds.
func Add(value []byte, difference decimal.Number) []byte {
	n, ok := Number(value)
	sum, err := n.Add(difference)
	if !ok || err != nil {
		return nil
	}
	if isNull(value) || msgp.KindOf(value) == msgp.Int {
		if whole, err := strconv.ParseInt(sum.String(), 10, 64); err == nil {
			return msgp.AppendInt(nil, whole)
		}
	}
	return sum.AppendValue(nil)
}

// IsZero reports whether a difference adds nothing.
func IsZero(difference decimal.Number) bool { return difference.Compare(decimal.Number{}) == 0 }

// Correction brings one counter of an entry back to its row. If the field still has the value Old, it gets New. Otherwise
// clients have added to it meanwhile, and it gets Difference added, which commutes with their additions.
type Correction struct {
	Field      string
	Old, New   []byte // nil is an absent field
	Difference decimal.Number
}
