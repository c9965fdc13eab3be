package decimal

import (
	"cmp"
	"errors"
	"math/bits"

	"github.com/cockroachdb/apd/v3"
)

// MaxOperand bounds the length of the numbers that are computed with, in characters. It leaves room for a
// product of five fields of MaxPrecision digits, and keeps one operation within microseconds.
const MaxOperand = 200

// ErrNotFinite is returned for arithmetic on NaN or an infinity, and for a remainder of a division by zero.
var ErrNotFinite = errors.New("NaN and infinity cannot be computed with")

// Neg returns -n. NaN stays NaN.
func (n Number) Neg() Number {
	switch {
	case n.special == notANumber:
	case n.special != finite:
		n.special = -n.special
	case n.wide == "":
		n.coefficient = -n.coefficient
	case n.wide[0] == '-':
		n.wide = n.wide[1:]
	case n.Compare(Number{}) != 0:
		n.wide = "-" + n.wide
	}
	return n
}

// Add returns n + m at the larger of their scales. It fails with ErrNotFinite, or with ErrTooLong beyond
// MaxOperand, as Mul and Rem do.
func (n Number) Add(m Number) (Number, error) {
	if sum, ok := addSmall(n, m); ok {
		return sum, nil
	}
	return computeWide((*apd.Context).Add, n, m)
}

// addSmall adds in 64 bits, if the operands and their sum are small.
func addSmall(n, m Number) (Number, bool) {
	if n.scale != m.scale && n.small() && m.small() {
		scale := int(max(n.scale, m.scale))
		n, m = n.rescaled(scale), m.rescaled(scale)
	}
	sum := Number{coefficient: n.coefficient + m.coefficient, scale: n.scale}
	return sum, n.small() && m.small() && magnitude(sum.coefficient) < smallLimit
}

// Mul returns n * m at the sum of their scales.
func (n Number) Mul(m Number) (Number, error) {
	high, low := bits.Mul64(magnitude(n.coefficient), magnitude(m.coefficient))
	if n.small() && m.small() && high == 0 && low < smallLimit && n.scale+m.scale <= smallDigits {
		return Number{coefficient: n.coefficient * m.coefficient, scale: n.scale + m.scale}, nil
	}
	return computeWide((*apd.Context).Mul, n, m)
}

// Rem returns the remainder of n / m, which has the sign of n.
func (n Number) Rem(m Number) (Number, error) {
	if m.Compare(Number{}) == 0 {
		return Number{}, ErrNotFinite
	}
	return computeWide((*apd.Context).Rem, n, m)
}

// Round returns the number with at most so many digits after the point. It rounds half away from zero, as
// PostgreSQL does.
func (n Number) Round(scale int) (Number, error) {
	if !n.Finite() || n.Scale() <= scale {
		return n, nil
	}
	half := fromDigits(n.Compare(Number{}) < 0, []byte("5"), scale+1)
	sum, err := n.rescaled(scale + 1).Add(half)
	return sum.rescaled(scale), err
}

// operation is an operation of apd with two operands.
type operation func(c *apd.Context, result, x, y *apd.Decimal) (apd.Condition, error)

func computeWide(op operation, n, m Number) (Number, error) {
	if err := cmp.Or(n.checkOperand(), m.checkOperand()); err != nil {
		return Number{}, err
	}
	return fromAPD(exactly(op, n.apd(), m.apd())), nil
}

func (n Number) checkOperand() error {
	switch {
	case !n.Finite():
		return ErrNotFinite
	case len(n.wide) > MaxOperand:
		return ErrTooLong
	}
	return nil
}

// exactly applies an operation at a precision that no result of bounded operands reaches.
func exactly(op operation, x, y *apd.Decimal) *apd.Decimal {
	c := apd.Context{Precision: 8 * MaxOperand, MaxExponent: apd.MaxExponent, MinExponent: apd.MinExponent, Traps: apd.DefaultTraps | apd.Inexact}
	result := new(apd.Decimal)
	if _, err := op(&c, result, x, y); err != nil {
		panic("decimal: an exact operation has failed: " + err.Error())
	}
	return result
}

// apd converts a finite number of bounded length.
func (n Number) apd() *apd.Decimal {
	if n.small() {
		return apd.New(n.coefficient, -n.scale)
	}
	d, _, err := apd.NewFromString(n.wide)
	if err != nil {
		panic("decimal: a number does not parse: " + err.Error())
	}
	return d
}

func fromAPD(d *apd.Decimal) Number {
	return fromDigits(d.Negative, d.Coeff.Append(nil, 10), -int(d.Exponent))
}
