package pgtable

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math"
	"math/big"
	"regexp"
	"strconv"

	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

const (
	// maxNumberBytes bounds the text of a number that is parsed exactly.
	maxNumberBytes = 1024
	// maxExponent bounds the exponent of a decimal in binary form, as numberPattern does for text.
	maxExponent = 999
)

var (
	// numberPattern matches a number as JSON writes it, and PostgreSQL's special values.
	numberPattern = regexp.MustCompile(`^(-?(0|[1-9]\d*)(\.\d+)?([eE][-+]?\d{1,3})?|NaN|-?Infinity)$`)

	errNotNumber = errors.New("the value is not a number such as 12, -3.50 or 1e6")
)

func appendNumberText(dst, value []byte) ([]byte, error) {
	switch msgp.KindOf(value) {
	case msgp.Int:
		if n, _, err := msgp.ReadInt(value); err == nil {
			return strconv.AppendInt(dst, n, 10), nil
		}
		n, _, err := msgp.ReadUint(value)
		return strconv.AppendUint(dst, n, 10), err
	case msgp.Float:
		f, _, err := msgp.ReadFloat(value)
		switch {
		case math.IsInf(f, 1):
			return append(dst, "Infinity"...), nil
		case math.IsInf(f, -1):
			return append(dst, "-Infinity"...), nil
		}
		return strconv.AppendFloat(dst, f, 'g', -1, 64), err
	}
	text, _ := stringOrBytes(value)
	if numberPattern.Match(text) {
		return append(dst, text...), nil
	}
	if msgp.KindOf(value) == msgp.Bytes {
		if out, ok := AppendBinaryDecimal(dst, text); ok {
			return out, nil
		}
	}
	return dst, errNotNumber
}

// AppendBinaryDecimal appends the text of a shopspring decimal in binary form, which is how Go
// programs store one by default: a big-endian exponent and a gob-encoded big.Int.
func AppendBinaryDecimal(dst, b []byte) (out []byte, ok bool) {
	const exponentBytes = 4
	var digits big.Int
	if len(b) < exponentBytes || digits.GobDecode(b[exponentBytes:]) != nil {
		return dst, false
	}
	exponent := int64(int32(binary.BigEndian.Uint32(b)))
	if max(exponent, -exponent) > maxExponent || len(b) == exponentBytes && exponent != 0 {
		return dst, false
	}
	return strconv.AppendInt(append(digits.Append(dst, 10), 'e'), exponent, 10), true
}

func appendIntegerText(dst, value []byte) ([]byte, error) {
	// The parts of a key come as text, and nearly all are small.
	if text, ok := stringOrBytes(value); ok {
		n, err := strconv.ParseInt(string(text), 10, 64)
		if out := strconv.AppendInt(dst, n, 10); err == nil && bytes.Equal(out[len(dst):], text) {
			return out, nil
		}
	}
	out, err := appendNumberText(dst, value)
	text := out[len(dst):]
	if err != nil || msgp.KindOf(value) == msgp.Int || string(text) == "NaN" {
		return out, err
	}
	n := parseExact(text)
	if n == nil || !n.IsInt() {
		return dst, errors.New("the number is not whole")
	}
	return n.Num().Append(dst, 10), nil
}

// parseExact returns the finite number that a text states, or nil.
func parseExact(text []byte) *big.Rat {
	if len(text) > maxNumberBytes || !numberPattern.Match(text) {
		return nil
	}
	n, _ := new(big.Rat).SetString(string(text))
	return n
}
