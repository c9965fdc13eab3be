package decimal

import (
	"errors"
	"fmt"
)

// MaxPrecision is the most digits that a type may declare, and that an addition to a field may yield.
const MaxPrecision = 38

// The errors of Fit.
var (
	ErrRounded  = errors.New("it would be rounded")
	ErrOverflow = errors.New("it has too many digits before the point")
)

// Type is the declaration of a decimal field: at most Precision digits, of which exactly Scale follow the
// point. The zero Type takes any number, and keeps its scale.
type Type struct{ Precision, Scale uint8 }

// Valid reports whether the type can be declared.
func (t Type) Valid() bool { return t.Precision <= MaxPrecision && t.Scale <= t.Precision }

// String returns "decimal(12,2)", or "decimal" for the zero Type.
func (t Type) String() string {
	if t.Precision == 0 {
		return "decimal"
	}
	return fmt.Sprintf("decimal(%d,%d)", t.Precision, t.Scale)
}

// Fit returns the number as a field of the type stores it. As in PostgreSQL, every type holds NaN, and only
// the zero Type holds the infinities.
func (t Type) Fit(n Number) (Number, error) {
	switch {
	case t.Precision == 0, n.special == notANumber:
		return n, nil
	case !n.Finite():
		return n, ErrOverflow
	case n.small() && n.scale == int32(t.Scale) && magnitude(n.coefficient) < uint64(powers[min(t.Precision, smallDigits)]):
		return n, nil
	}
	switch whole, fraction := n.digits(); {
	case fraction > int(t.Scale):
		return n, ErrRounded
	case whole > int(t.Precision-t.Scale):
		return n, ErrOverflow
	}
	return n.rescaled(int(t.Scale)), nil
}

// Add returns the sum of two numbers as a field of the type stores it. For the zero Type, a sum of more
// than MaxPrecision digits is ErrOverflow. Other errors are those of Fit and [Number.Add].
func (t Type) Add(n, m Number) (Number, error) {
	sum, err := n.Add(m)
	if err != nil {
		return sum, err
	}
	if t.Precision == 0 && !sum.small() {
		if whole, fraction := sum.digits(); whole+fraction > MaxPrecision {
			return sum, ErrOverflow
		}
	}
	return t.Fit(sum)
}

// Normal returns the one form that all equal numbers have in a field of the type: at the type's scale if
// the number fits, and otherwise without trailing zeros.
func (t Type) Normal(n Number) Number {
	if fitted, err := t.Fit(n); err == nil && t.Precision > 0 {
		return fitted
	}
	return n.Trim()
}
