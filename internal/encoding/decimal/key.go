package decimal

import (
	"bytes"
	"encoding/binary"

	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// The first byte of a key. That of a finite number other than 0 holds its sign and its exponent, unless the
// exponent is beyond keyExponents and follows in four bytes. A negative number has the complement of the
// bytes of its magnitude.
const (
	keyNegativeInfinity = 0x01
	keyZero             = 0x80
	keyTiny             = 0x82
	keyExponents        = 50
	keyUnit             = keyTiny + 1 + keyExponents // the exponent 0
	keyHuge             = keyUnit + keyExponents + 1
	keyInfinity         = 0xfd
	keyNaN              = 0xfe
	keyNoNumber         = 0xff // stored bytes that are no number
)

// KeyBuffer holds the key of a number of MaxPrecision digits.
type KeyBuffer [32]byte

// AppendKey appends a MessagePack value of bytes, such that [msgp.Compare] orders keys as Compare orders
// their numbers, and equal numbers have the same key. The exponent is followed by two digits a byte, so 18
// digits take at most 11 bytes, which an ordered index tells apart.
func (n Number) AppendKey(dst []byte) []byte {
	var b KeyBuffer
	key := b[:0]
	switch n.special {
	case negativeInfinity:
		key = append(key, keyNegativeInfinity)
	case infinity:
		key = append(key, keyInfinity)
	case notANumber:
		key = append(key, keyNaN)
	case finite:
		key = n.appendFiniteKey(key)
	}
	return msgp.AppendBytes(dst, key)
}

func (n Number) appendFiniteKey(key []byte) []byte {
	var text, joined textBuffer
	p := n.split(text[:0])
	all := append(append(joined[:0], p.whole...), p.fraction...)
	digits := bytes.TrimLeft(all, "0")
	exponent := len(p.whole) - (len(all) - len(digits)) // the number is 0.digits * 10^exponent
	switch digits = bytes.TrimRight(digits, "0"); {
	case len(digits) == 0:
		return append(key, keyZero)
	case exponent < -keyExponents:
		key = binary.BigEndian.AppendUint32(append(key, keyTiny), uint32(exponent))
	case exponent > keyExponents:
		key = binary.BigEndian.AppendUint32(append(key, keyHuge), uint32(exponent))
	default:
		key = append(key, byte(keyUnit+exponent))
	}
	for i := 0; i < len(digits); i += 2 {
		pair := 1 + 10*(digits[i]-'0') // never 0, which an index could not tell from the end
		if i+1 < len(digits) {
			pair += digits[i+1] - '0'
		}
		key = append(key, pair)
	}
	if !p.negative {
		return key
	}
	for i := range key {
		key[i] = ^key[i]
	}
	return append(key, 0xff) // so that a prefix sorts after the longer number
}

// Key returns the value by which a stored value of a decimal field is indexed and sorted: the key of its
// number, which is appended to buffer. Any other value keeps its place among the kinds of [msgp.Compare].
func Key(buffer, v []byte) []byte {
	if n, err := FromValue(v); err == nil {
		return n.AppendKey(buffer)
	}
	if raw, _, err := msgp.ReadBytes(v); err == nil {
		return msgp.AppendBytes(buffer, append([]byte{keyNoNumber}, raw...))
	}
	return v
}

// CompareValues orders two stored values of a decimal field as their keys are ordered.
func CompareValues(a, b []byte) int {
	n, nErr := FromValue(a)
	m, mErr := FromValue(b)
	if nErr == nil && mErr == nil {
		return n.Compare(m)
	}
	return msgp.Compare(Key(nil, a), Key(nil, b))
}
