package decimal

import (
	"bytes"
	"cmp"
	"errors"
	"math/bits"
	"strconv"
)

const (
	// MaxWhole bounds the digits before the point. It is PostgreSQL's limit, so that each of its numbers
	// can be stored and compared.
	MaxWhole = 131072
	// MaxFraction bounds the digits after the point, likewise.
	MaxFraction = 16383
	// MaxExponent bounds the exponent of scientific notation, so that a short text cannot stand for a
	// long number. It admits every float.
	MaxExponent = 400

	// smallDigits is the number of digits that always fit an int64, and smallLimit is 10^smallDigits.
	smallDigits = 18
	smallLimit  = 1e18
)

// The errors of Parse.
var (
	ErrSyntax  = errors.New("it is not a number such as 12.50")
	ErrTooLong = errors.New("it has too many digits")
)

var powers = [smallDigits + 1]int64{1, 1e1, 1e2, 1e3, 1e4, 1e5, 1e6, 1e7, 1e8, 1e9, 1e10, 1e11, 1e12, 1e13, 1e14, 1e15, 1e16, 1e17, 1e18}

// special is a number that is not finite. Its values are in the order of numbers.
type special int8

const (
	negativeInfinity special = iota - 1
	finite
	infinity
	notANumber
)

var specialNames = map[special]string{negativeInfinity: "-Infinity", infinity: "Infinity", notANumber: "NaN"}

// Number is a decimal number with its scale: 1.50 has the scale 2. The zero value is 0.
//
// A small number is coefficient / 10^scale, with at most smallDigits in each. Any other finite number is
// kept as text, which can be compared in linear time however long it is.
type Number struct {
	coefficient int64
	scale       int32
	special     special
	wide        string // in plain notation, with its sign; empty if the number is small
}

// textBuffer holds the text of a small number, or of an integer or a usual float.
type textBuffer [32]byte

// FromInt returns an integer as a number.
func FromInt(i int64) Number {
	if -smallLimit < i && i < smallLimit {
		return Number{coefficient: i}
	}
	return Number{wide: strconv.FormatInt(i, 10)}
}

// Parse reads a number in plain or scientific notation, or NaN, Infinity or -Infinity.
func Parse(text []byte) (Number, error) {
	if n, ok := parseSmall(text); ok {
		return n, nil
	}
	switch string(text) {
	case "NaN":
		return Number{special: notANumber}, nil
	case "Infinity", "+Infinity", "Inf", "+Inf":
		return Number{special: infinity}, nil
	case "-Infinity", "-Inf":
		return Number{special: negativeInfinity}, nil
	}
	negative, text := cutSign(text)
	whole, text := cutDigits(text)
	var fraction []byte
	if len(text) > 0 && text[0] == '.' {
		fraction, text = cutDigits(text[1:])
	}
	exponent, err := parseExponent(text)
	switch {
	case len(whole)+len(fraction) == 0:
		return Number{}, ErrSyntax
	case err != nil:
		return Number{}, err
	case len(whole)+exponent > MaxWhole || len(fraction)-exponent > MaxFraction:
		return Number{}, ErrTooLong
	}
	return fromDigits(negative, append(bytes.Clone(whole), fraction...), len(fraction)-exponent), nil
}

// parseSmall is the fast path of Parse, for plain notation of up to smallDigits.
func parseSmall(text []byte) (n Number, ok bool) {
	negative := len(text) > 0 && text[0] == '-'
	if negative {
		text = text[1:]
	}
	point, digits := -1, len(text)
	if digits > smallDigits+len("0.") {
		return n, false
	}
	for i, c := range text {
		switch {
		case c-'0' <= 9 && n.coefficient < smallLimit/10:
			n.coefficient = 10*n.coefficient + int64(c-'0')
		case c == '.' && point < 0:
			point = i
		default:
			return n, false
		}
	}
	if point >= 0 {
		n.scale, digits = int32(digits-1-point), digits-1
	}
	if negative {
		n.coefficient = -n.coefficient
	}
	return n, digits > 0 && n.scale <= smallDigits
}

func cutSign(text []byte) (negative bool, rest []byte) {
	if len(text) > 0 && (text[0] == '-' || text[0] == '+') {
		return text[0] == '-', text[1:]
	}
	return false, text
}

func cutDigits(text []byte) (digits, rest []byte) {
	i := 0
	for i < len(text) && text[i]-'0' <= 9 {
		i++
	}
	return text[:i], text[i:]
}

// parseExponent reads what follows the digits of a number.
func parseExponent(text []byte) (exponent int, err error) {
	if len(text) == 0 {
		return 0, nil
	}
	negative, rest := cutSign(text[1:])
	digits, rest := cutDigits(rest)
	if text[0]|0x20 != 'e' || len(digits) == 0 || len(rest) > 0 {
		return 0, ErrSyntax
	}
	for _, c := range digits {
		if exponent = 10*exponent + int(c-'0'); exponent > MaxExponent {
			return 0, ErrTooLong
		}
	}
	if negative {
		return -exponent, nil
	}
	return exponent, nil
}

// fromDigits returns digits / 10^scale. The scale may be negative.
func fromDigits(negative bool, digits []byte, scale int) Number {
	if scale < 0 {
		digits, scale = appendZeros(digits, -scale), 0
	}
	digits = bytes.TrimLeft(digits, "0")
	text := appendPlain(nil, negative && len(digits) > 0, digits, scale)
	if n, ok := parseSmall(text); ok {
		return n
	}
	return Number{scale: int32(scale), wide: string(text)}
}

// appendPlain appends digits / 10^scale in plain notation.
func appendPlain(dst []byte, negative bool, digits []byte, scale int) []byte {
	if negative {
		dst = append(dst, '-')
	}
	whole := max(len(digits)-scale, 0)
	if dst = append(dst, digits[:whole]...); whole == 0 {
		dst = append(dst, '0')
	}
	if scale == 0 {
		return dst
	}
	return append(appendZeros(append(dst, '.'), scale-len(digits)), digits[whole:]...)
}

func appendZeros(dst []byte, n int) []byte {
	for range n {
		dst = append(dst, '0')
	}
	return dst
}

// Append appends the number in plain notation, with as many digits after the point as its scale says.
func (n Number) Append(dst []byte) []byte {
	switch {
	case n.special != finite:
		return append(dst, specialNames[n.special]...)
	case n.wide != "":
		return append(dst, n.wide...)
	}
	// The digits are written from the end, which needs no second pass for the point.
	var b textBuffer
	at, rest := len(b), magnitude(n.coefficient)
	for left := int(n.scale); rest > 0 || left >= 0; left-- {
		if left == 0 && n.scale > 0 {
			at--
			b[at] = '.'
		}
		at--
		b[at], rest = '0'+byte(rest%10), rest/10
	}
	if n.coefficient < 0 {
		at--
		b[at] = '-'
	}
	return append(dst, b[at:]...)
}

// String returns what Append appends.
func (n Number) String() string { return string(n.Append(nil)) }

// Finite reports whether the number is neither NaN nor infinite.
func (n Number) Finite() bool { return n.special == finite }

func (n Number) small() bool { return n.special == finite && n.wide == "" }

// Scale returns the number of digits after the point, including trailing zeros.
func (n Number) Scale() int { return int(n.scale) }

// parts are the digits of a finite number, without leading and trailing zeros.
type parts struct {
	negative        bool
	whole, fraction []byte
}

// split returns the parts of a finite number, which lie in buffer if they fit.
func (n Number) split(buffer []byte) (p parts) {
	p.negative, buffer = cutSign(n.Append(buffer))
	p.whole, p.fraction, _ = bytes.Cut(buffer, []byte("."))
	p.whole, p.fraction = bytes.TrimLeft(p.whole, "0"), bytes.TrimRight(p.fraction, "0")
	return p
}

// digits returns the number of digits before and after the point, without leading and trailing zeros.
func (n Number) digits() (whole, fraction int) {
	var b textBuffer
	p := n.split(b[:0])
	return len(p.whole), len(p.fraction)
}

// Trim returns the number without trailing zeros after the point. Equal numbers then have equal texts.
func (n Number) Trim() Number {
	if !n.Finite() {
		return n
	}
	_, fraction := n.digits()
	return n.rescaled(fraction)
}

// rescaled returns a finite number at another scale. It cuts off the digits beyond that.
func (n Number) rescaled(scale int) Number {
	more := scale - int(n.scale)
	switch {
	case more == 0:
		return n
	case n.small() && more < 0:
		return Number{coefficient: n.coefficient / powers[-more], scale: int32(scale)}
	case n.small() && scale <= smallDigits && magnitude(n.coefficient) < uint64(powers[smallDigits-more]):
		return Number{coefficient: n.coefficient * powers[more], scale: int32(scale)}
	}
	p := n.split(nil)
	kept := p.fraction[:min(len(p.fraction), scale)]
	return fromDigits(p.negative, appendZeros(append(bytes.Clone(p.whole), kept...), scale-len(kept)), scale)
}

// Compare returns -1, 0 or 1. NaN is equal to itself, and above all other numbers.
func (n Number) Compare(m Number) int {
	switch {
	case n.special != finite || m.special != finite:
		return cmp.Compare(n.special, m.special)
	case n.wide != "" || m.wide != "":
		return compareParts(n, m)
	case n.scale == m.scale, n.coefficient < 0 != (m.coefficient < 0):
		return cmp.Compare(n.coefficient, m.coefficient)
	}
	// Cross-multiplication in 128 bits cannot overflow.
	nHigh, nLow := bits.Mul64(magnitude(n.coefficient), uint64(powers[m.scale]))
	mHigh, mLow := bits.Mul64(magnitude(m.coefficient), uint64(powers[n.scale]))
	order := cmp.Compare(nHigh, mHigh)
	if order == 0 {
		order = cmp.Compare(nLow, mLow)
	}
	if n.coefficient < 0 {
		return -order
	}
	return order
}

func compareParts(n, m Number) int {
	var left, right [2 * MaxPrecision]byte
	a, b := n.split(left[:0]), m.split(right[:0])
	order := 1
	if a.negative == b.negative {
		order = cmp.Or(cmp.Compare(len(a.whole), len(b.whole)), bytes.Compare(a.whole, b.whole), bytes.Compare(a.fraction, b.fraction))
	}
	if a.negative {
		return -order
	}
	return order
}

func magnitude(i int64) uint64 {
	if i < 0 {
		return -uint64(i)
	}
	return uint64(i)
}
