// Package longdouble adds numbers as Redis does for INCRBYFLOAT on amd64: with the 64-bit significand of C's long double,
// and printed with 17 decimal places. The extra bits keep the errors of short decimals out of the text, so 0.1 plus 0.2 is 0.3.
//
// The arithmetic is in software, so all architectures agree. The range is that of float64, so that every result can
// be read as one.
package longdouble

import (
	"bytes"
	"math"
	"math/big"
	"strconv"
)

const (
	significandBits = 64
	places          = 17
	// maxTextBytes limits the text of a number, and thereby the work of parsing it. Every result of Append is shorter.
	maxTextBytes = 352
)

// Number is an immutable number. Only results of [Parse] and [Number.Add] are valid.
type Number struct{ f *big.Float }

// Parse returns the number nearest to a text. It accepts what strconv.ParseFloat reads as a finite number, in at most
// 352 bytes.
func Parse(text []byte) (n Number, ok bool) {
	if len(text) > maxTextBytes {
		return n, false
	}
	n.f = new(big.Float).SetPrec(significandBits)
	switch f, err := strconv.ParseFloat(string(text), 64); {
	case err != nil, math.IsNaN(f), math.IsInf(f, 0):
		return n, false
	case f == 0: // its exponent may be too low to compute with
		return n, true
	}
	// The exact fraction is rounded once. big.ParseFloat would round twice.
	exact, ok := new(big.Rat).SetString(string(text))
	if ok {
		n.f.SetRat(exact)
	}
	return n, ok
}

// Add returns the rounded sum.
func (n Number) Add(other Number) Number {
	return Number{new(big.Float).SetPrec(significandBits).Add(n.f, other.f)}
}

// Float64 returns the nearest float64, which is infinite for a sum beyond the range.
func (n Number) Float64() float64 {
	f, _ := n.f.Float64()
	return f
}

// Append appends the number with up to 17 decimal places, without an exponent or trailing zeros.
func (n Number) Append(dst []byte) []byte { return appendTrimmed(dst, n.f.Append(nil, 'f', places)) }

// AppendFloat is [Number.Append] for a finite float64.
func AppendFloat(dst []byte, f float64) []byte {
	return appendTrimmed(dst, strconv.AppendFloat(nil, f, 'f', places, 64))
}

func appendTrimmed(dst, text []byte) []byte {
	if text = bytes.TrimSuffix(bytes.TrimRight(text, "0"), []byte(".")); string(text) == "-0" {
		text = text[1:]
	}
	return append(dst, text...)
}
