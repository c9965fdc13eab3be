package predicate

import (
	"slices"

	"github.com/spacegrid/spacegrid/internal/encoding/decimal"
)

// holdsOfDecimals decides a decimal leaf. A value that is no number is unknown.
func (c *cond) holdsOfDecimals(e *entry) bool {
	if c.left.op == termField && c.right.op == termConstant { // as most are
		n, err := decimal.FromValue(e.locate(c.left.path))
		return err == nil && c.op.accepts(n.Compare(c.right.exact.number))
	}
	if c.left.readsNonFinite(e) || c.right.readsNonFinite(e) {
		return c.holdsOfNonFinite(e)
	}
	left, known := c.left.fraction(e)
	switch {
	case c.op == opIsNull, c.op == opNotNull:
		return known == (c.op == opNotNull)
	case !known:
		return false
	case c.list != nil:
		_, found := slices.BinarySearchFunc(c.exact.numbers, left, func(member decimal.Number, left fraction) int {
			order, ok := fraction{numerator: member}.compare(left)
			known = known && ok
			return order
		})
		return known && found == (c.op == opIn)
	}
	right, known := c.right.fraction(e)
	order, ordered := left.compare(right)
	return known && ordered && c.op.accepts(order)
}

// accepts reports whether a comparison holds of values in the given order.
func (op condOp) accepts(order int) bool {
	switch op {
	case opEq:
		return order == 0
	case opNe:
		return order != 0
	case opLt:
		return order < 0
	case opLe:
		return order <= 0
	case opGt:
		return order > 0
	}
	return order >= 0
}

// fraction is the value of a decimal term. Keeping the denominator makes a division exact.
type fraction struct {
	numerator   decimal.Number
	denominator decimal.Number // positive, if divided
	divided     bool
}

// fraction computes a decimal term. It returns false if that is unknown.
func (t *term) fraction(e *entry) (fraction, bool) {
	switch t.op {
	case termField:
		n, err := decimal.FromValue(e.locate(t.path))
		return fraction{numerator: n}, err == nil
	case termConstant:
		return fraction{numerator: t.exact.number}, true
	}
	a, known := t.kids[0].fraction(e)
	if t.op == termNeg || !known {
		a.numerator = a.numerator.Neg()
		return a, known
	}
	b, known := t.kids[1].fraction(e)
	if !known {
		return a, false
	}
	var c calculator
	return c.apply(t.op, a, b), !c.failed
}

func (a fraction) compare(b fraction) (order int, known bool) {
	if !a.numerator.Finite() || !b.numerator.Finite() {
		return a.numerator.Compare(b.numerator), true
	}
	var c calculator
	return c.timesDenominator(a.numerator, b).Compare(c.timesDenominator(b.numerator, a)), !c.failed
}

// calculator computes with fractions, and remembers whether a step has failed.
type calculator struct{ failed bool }

func (c *calculator) checked(n decimal.Number, err error) decimal.Number {
	c.failed = c.failed || err != nil
	return n
}

func (c *calculator) timesDenominator(n decimal.Number, of fraction) decimal.Number {
	if !of.divided {
		return n
	}
	return c.checked(n.Mul(of.denominator))
}

func (c *calculator) apply(op termOp, a, b fraction) (result fraction) {
	if op == termDiv {
		sign := b.numerator.Compare(decimal.Number{})
		c.failed = sign == 0 || !b.numerator.Finite()
		b = fraction{c.timesDenominator(decimal.FromInt(int64(sign)), b), c.checked(b.numerator.Mul(decimal.FromInt(int64(sign)))), true}
	}
	if result.divided = a.divided || b.divided; result.divided {
		result.denominator = c.timesDenominator(c.timesDenominator(decimal.FromInt(1), a), b)
	}
	if op == termMul || op == termDiv {
		result.numerator = c.checked(a.numerator.Mul(b.numerator))
		return result
	}
	switch x, y := c.timesDenominator(a.numerator, b), c.timesDenominator(b.numerator, a); op {
	case termAdd:
		result.numerator = c.checked(x.Add(y))
	case termSub:
		result.numerator = c.checked(x.Add(y.Neg()))
	default:
		result.numerator = c.checked(x.Rem(y))
	}
	return result
}
