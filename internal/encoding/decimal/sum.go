package decimal

import (
	"bytes"
	"math/bits"
	"strconv"

	"github.com/cockroachdb/apd/v3"
)

const (
	// maxTotal bounds the text of a sum: its whole digits and its fraction may come from different operands,
	// and up to 2^64 of them add 20 digits.
	maxTotal = 2*MaxOperand + 20
	// meanDigits is the least number of significant digits of a mean, and groupDigits the number of
	// digits by which its scale steps. Both are as in PostgreSQL.
	meanDigits  = 16
	groupDigits = 4
)

// Sum is the exact sum of any number of operands, in any order. The zero value is 0.
//
// Small operands of one scale are collected in 128 bits, which 2^64 of them do not overflow. Others go to a
// total of arbitrary precision.
type Sum struct {
	high  int64
	low   uint64
	scale int32        // of high and low
	total *apd.Decimal // may be nil
}

// Add adds a number. It fails as [Number.Add] does, and the sum then stays as it was.
func (s *Sum) Add(n Number) error {
	if n.small() && n.scale > s.scale { // at most smallDigits times
		s.addWide(s.collected())
		s.high, s.low, s.scale = 0, 0, n.scale
	}
	if n.small() && n.scale < s.scale {
		n = n.rescaled(int(s.scale))
	}
	if n.small() {
		low, carry := bits.Add64(s.low, uint64(n.coefficient), 0)
		s.high, s.low = s.high+n.coefficient>>63+int64(carry), low
		return nil
	}
	err := n.checkOperand()
	if err == nil {
		s.addWide(n.apd())
	}
	return err
}

// collected returns the part of the sum that is kept in 128 bits.
func (s *Sum) collected() *apd.Decimal {
	coefficient := apd.NewBigInt(s.high)
	coefficient.Lsh(coefficient, 64).Add(coefficient, new(apd.BigInt).SetUint64(s.low))
	return apd.NewWithBigInt(coefficient, -s.scale)
}

func (s *Sum) addWide(d *apd.Decimal) {
	if s.total != nil {
		d = exactly((*apd.Context).Add, s.total, d)
	}
	s.total = d
}

// Merge adds the Total of another sum.
func (s *Sum) Merge(total Number) error {
	switch {
	case !total.Finite():
		return ErrNotFinite
	case len(total.wide) > maxTotal:
		return ErrTooLong
	}
	s.addWide(total.apd())
	return nil
}

// Total returns the sum, at the largest scale of its operands.
func (s *Sum) Total() Number {
	if s.total == nil {
		return fromAPD(s.collected())
	}
	return fromAPD(exactly((*apd.Context).Add, s.total, s.collected()))
}

// Mean returns the sum divided by a positive count. It is rounded once, half away from zero, at the scale
// that PostgreSQL's avg chooses: to at least 16 significant digits, and to no fewer places than the sum has.
func (s *Sum) Mean(count uint64) Number {
	total := s.Total()
	divisor := fromDigits(false, strconv.AppendUint(nil, count, 10), 0)
	weight, first := total.leadingGroup()
	divisorWeight, divisorFirst := divisor.leadingGroup()
	if weight -= divisorWeight; first <= divisorFirst {
		weight--
	}
	scale := max(meanDigits-weight*groupDigits, total.Scale())
	// The quotient is cut off one digit later, which decides the rounding.
	shifted := total.apd()
	shifted.Exponent += int32(scale + 1)
	quotient := exactly((*apd.Context).QuoInteger, shifted, divisor.apd())
	half := apd.New(5, 0)
	half.Negative = quotient.Negative
	quotient = exactly((*apd.Context).Add, quotient, half)
	quotient.Exponent -= int32(scale + 1)
	return fromAPD(quotient).rescaled(scale)
}

// leadingGroup returns the first digit of a finite number in base 10,000 that is not 0, and its exponent.
func (n Number) leadingGroup() (weight, first int) {
	p := n.split(nil)
	lead := (groupDigits - len(p.whole)%groupDigits) % groupDigits
	digits := append(append(appendZeros(nil, lead), p.whole...), p.fraction...)
	zeros := len(digits) - len(bytes.TrimLeft(digits, "0"))
	if zeros == len(digits) {
		return 0, 0
	}
	group := zeros / groupDigits
	for _, c := range appendZeros(digits, groupDigits)[group*groupDigits:][:groupDigits] {
		first = 10*first + int(c-'0')
	}
	return (lead+len(p.whole))/groupDigits - 1 - group, first
}
