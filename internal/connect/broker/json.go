package broker

import (
	"bytes"
	"encoding/base64"
	"math"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// appendJSON appends a value that has passed msgp.Check as plain JSON. Unlike msgp.AppendJSON it
// writes no reserved objects such as {"$time": …}, which consumers would not know: what JSON lacks
// becomes a string.
func appendJSON(dst, value []byte) []byte {
	dst, _ = appendNext(dst, value)
	return dst
}

// appendNext appends the first value of src and returns what follows it. src has been checked, so the
// reads cannot fail and the recursion is bounded.
func appendNext(dst, src []byte) (out, rest []byte) {
	var n int
	switch msgp.KindOf(src) {
	case msgp.Map:
		n, rest, _ = msgp.ReadMapHeader(src)
		dst = append(dst, '{')
		for range n {
			dst, rest = appendName(separate(dst), rest)
			dst, rest = appendNext(append(dst, ':'), rest)
		}
		return append(dst, '}'), rest
	case msgp.Array:
		n, rest, _ = msgp.ReadArrayHeader(src)
		dst = append(dst, '[')
		for range n {
			dst, rest = appendNext(separate(dst), rest)
		}
		return append(dst, ']'), rest
	case msgp.String:
		text, rest, _ := msgp.ReadString(src)
		return appendText(dst, text), rest
	case msgp.Bytes:
		data, rest, _ := msgp.ReadBytes(src)
		return appendBase64(dst, data), rest
	case msgp.Int:
		if i, rest, err := msgp.ReadInt(src); err == nil {
			return strconv.AppendInt(dst, i, 10), rest
		}
		u, rest, _ := msgp.ReadUint(src) // as a number, Kafka Connect would read it as a negative one
		return append(strconv.AppendUint(append(dst, '"'), u, 10), '"'), rest
	}
	rest, _ = msgp.Skip(src)
	if t, ok := timeOf(src); ok {
		return append(t.AppendFormat(append(dst, '"'), time.RFC3339Nano), '"'), rest
	}
	if text := infinity(src); text != "" {
		return appendQuoted(dst, text), rest
	}
	if out, err := msgp.AppendJSON(dst, src[:len(src)-len(rest)]); err == nil {
		return out, rest
	}
	return append(dst, "null"...), rest // NaN or a foreign extension, which the grid never stores
}

func timeOf(value []byte) (time.Time, bool) {
	if msgp.KindOf(value) != msgp.Ext {
		return time.Time{}, false
	}
	t, _, err := msgp.ReadTime(value)
	return t, err == nil
}

// infinity returns Java's and JavaScript's spelling of an infinite float, or "" for any other value.
func infinity(value []byte) string {
	if msgp.KindOf(value) != msgp.Float {
		return ""
	}
	switch f, _, _ := msgp.ReadFloat(value); {
	case math.IsInf(f, 1):
		return "Infinity"
	case math.IsInf(f, -1):
		return "-Infinity"
	}
	return ""
}

// appendName appends the key of a map, which may be an integer, as a string.
func appendName(dst, src []byte) (out, rest []byte) {
	if msgp.KindOf(src) == msgp.String {
		return appendNext(dst, src)
	}
	name, rest := appendNext(nil, src)
	return appendQuoted(dst, bytes.Trim(name, `"`)), rest
}

// separate appends a comma, unless dst ends with the opening of an object or array.
func separate(dst []byte) []byte {
	if last := dst[len(dst)-1]; last == '{' || last == '[' {
		return dst
	}
	return append(dst, ',')
}

// appendText appends a string, in base64 if it is not UTF-8.
func appendText(dst, text []byte) []byte {
	if !utf8.Valid(text) {
		return appendBase64(dst, text)
	}
	return appendQuoted(dst, text)
}

func appendBase64(dst, data []byte) []byte {
	return append(base64.StdEncoding.AppendEncode(append(dst, '"'), data), '"')
}

// appendQuoted appends UTF-8 text as a JSON string.
func appendQuoted[T string | []byte](dst []byte, text T) []byte {
	const hex = "0123456789abcdef"
	dst = append(dst, '"')
	from := 0
	for i := range len(text) {
		switch c := text[i]; {
		case c == '"' || c == '\\':
			dst = append(append(dst, text[from:i]...), '\\', c)
		case c < ' ':
			dst = append(append(dst, text[from:i]...), '\\', 'u', '0', '0', hex[c>>4], hex[c&15])
		default:
			continue
		}
		from = i + 1
	}
	return append(append(dst, text[from:]...), '"')
}
