package rdb

import (
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// AppendField appends a field of a hash or of a stream's entry as it is stored: as a msgpack string, or as binary if it is
// not valid UTF-8.
func AppendField(dst, text []byte) []byte {
	if utf8.Valid(text) {
		return msgp.AppendString(dst, text)
	}
	return msgp.AppendBytes(dst, text)
}

// AppendFieldText appends a stored field as Redis clients see it: strings and bytes as they are, numbers in digits, and
// other values as JSON.
func AppendFieldText(dst, value []byte) []byte {
	switch msgp.KindOf(value) {
	case msgp.String:
		s, _, err := msgp.ReadString(value)
		if err == nil {
			return append(dst, s...)
		}
	case msgp.Bytes:
		p, _, err := msgp.ReadBytes(value)
		if err == nil {
			return append(dst, p...)
		}
	case msgp.Int:
		if n, _, err := msgp.ReadInt(value); err == nil {
			return strconv.AppendInt(dst, n, 10)
		}
		if n, _, err := msgp.ReadUint(value); err == nil {
			return strconv.AppendUint(dst, n, 10)
		}
	case msgp.Float:
		if f, _, err := msgp.ReadFloat(value); err == nil {
			return strconv.AppendFloat(dst, f, 'f', -1, 64)
		}
	case msgp.Ext:
		if t, _, err := msgp.ReadTime(value); err == nil {
			return t.AppendFormat(dst, time.RFC3339Nano)
		}
	}
	if text, err := msgp.AppendJSON(dst, value); err == nil {
		return text
	}
	return dst
}
