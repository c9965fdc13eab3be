package decimal

import (
	"encoding/binary"
	"errors"
	"math/big"
	"strconv"

	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// The binary form of a shopspring decimal is a big-endian exponent followed by a gob-encoded big.Int.
const (
	exponentBytes  = 4
	maxBinaryBytes = exponentBytes + MaxOperand
)

// FromValue reads a canonical MessagePack value as a number: text, an integer, or a float by the shortest
// digits that identify it. Bytes may hold text or a shopspring decimal, as Go programs store decimals
// without a tag option. The errors are those of Parse.
func FromValue(v []byte) (Number, error) {
	if len(v) > 0 && v[0]>>5 == 0b101 && int(v[0]&31) == len(v)-1 { // a short string, as nearly all are
		return Parse(v[1:])
	}
	var b textBuffer
	switch msgp.KindOf(v) {
	case msgp.String:
		text, _, _ := msgp.ReadString(v)
		return Parse(text)
	case msgp.Int:
		if i, _, err := msgp.ReadInt(v); err == nil {
			return FromInt(i), nil
		}
		u, _, _ := msgp.ReadUint(v)
		return Parse(strconv.AppendUint(b[:0], u, 10))
	case msgp.Float:
		f, _, _ := msgp.ReadFloat(v)
		return Parse(strconv.AppendFloat(b[:0], f, 'f', -1, 64))
	case msgp.Bytes:
		raw, _, _ := msgp.ReadBytes(v)
		if len(raw) > 0 && (raw[0] == 0 || raw[0] == 0xff) { // no text begins so
			return fromBinary(raw)
		}
		return Parse(raw)
	}
	return Number{}, ErrSyntax
}

func fromBinary(b []byte) (Number, error) {
	var coefficient big.Int
	if len(b) < exponentBytes || len(b) > maxBinaryBytes || coefficient.GobDecode(b[exponentBytes:]) != nil {
		return Number{}, ErrSyntax
	}
	exponent := int64(int32(binary.BigEndian.Uint32(b)))
	if len(b) == exponentBytes && exponent != 0 {
		return Number{}, ErrSyntax
	}
	return Parse(strconv.AppendInt(append(coefficient.Append(nil, 10), 'e'), exponent, 10))
}

// AppendValue appends the stored form of the number: its text as a MessagePack string.
func (n Number) AppendValue(dst []byte) []byte {
	var b textBuffer
	return msgp.AppendString(dst, n.Append(b[:0]))
}

// FloatDigits is the number of significant digits that always survive in a float64.
const FloatDigits = 15

// RoundedByFloat reports whether text is a number that a float64 would not give back: its shortest digits
// are another number, or it is out of range.
func RoundedByFloat(text []byte) bool {
	if n, ok := parseSmall(text); ok && magnitude(n.coefficient) < uint64(powers[FloatDigits]) {
		return false
	}
	n, err := Parse(text)
	if err != nil || !n.Finite() {
		return errors.Is(err, ErrTooLong)
	}
	f, _ := strconv.ParseFloat(string(text), 64) // beyond the range it is infinite
	kept, _ := FromValue(msgp.AppendFloat(nil, f))
	return n.Compare(kept) != 0
}
