package sqltype

import (
	"bytes"
	"encoding/hex"
	"strconv"

	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// elements returns the elements of an array as one list. An array of several dimensions is stored as nested lists, and one
// whose lower bound is not 1 as its text, such as [0:1]={7,8}.
func (c Cast) elements(v []byte) []byte {
	var items []byte
	count := 0
	if text, _, err := msgp.ReadString(v); err == nil {
		_, rest, found := bytes.Cut(text, []byte("]={"))
		if !found {
			return v
		}
		for rest = bytes.TrimLeft(rest, "{},"); len(rest) > 0; rest = bytes.TrimLeft(rest, "{},") {
			var element []byte
			element, rest = CutElement(rest, ',')
			items, count = c.appendElement(items, element), count+1
		}
		return append(msgp.AppendArrayHeader(nil, count), items...)
	}
	n, rest, err := msgp.ReadArrayHeader(v)
	if err != nil || n == 0 || msgp.KindOf(rest) != msgp.Array {
		return v
	}
	for len(rest) > 0 { // the headers of the inner lists are dropped
		item := rest
		if msgp.KindOf(item) == msgp.Array {
			_, rest, err = msgp.ReadArrayHeader(item)
		} else if rest, err = msgp.Skip(item); err == nil {
			items, count = append(items, item[:len(item)-len(rest)]...), count+1
		}
		if err != nil {
			return v
		}
	}
	return append(msgp.AppendArrayHeader(nil, count), items...)
}

// appendElement appends the value that an element has in a list.
func (c Cast) appendElement(dst, text []byte) []byte {
	switch {
	case text == nil:
		return msgp.AppendNil(dst)
	case c == AsBools:
		return msgp.AppendBool(dst, string(text) == "t")
	case c == AsByteas:
		raw, _ := hex.AppendDecode(nil, bytes.TrimPrefix(text, []byte(`\x`))) // PostgreSQL has printed it
		return msgp.AppendBytes(dst, raw)
	case c == AsChars:
		text = bytes.TrimRight(text, " ")
	case c == AsNumbers:
		if n, err := strconv.ParseInt(string(text), 10, 64); err == nil {
			return msgp.AppendInt(dst, n)
		}
		if f, err := strconv.ParseFloat(string(text), 64); err == nil {
			return appendNumber(dst, f)
		}
	case c == AsTimestamps:
		if at, ok := ParseTimestamp(text); ok {
			return msgp.AppendTime(dst, at)
		}
	}
	return msgp.AppendString(dst, text)
}

// CutElement splits off the first element of an array literal and unquotes it. NULL is nil. text is not empty.
func CutElement(text []byte, delimiter byte) (element, rest []byte) {
	if text[0] != '"' {
		end := 0
		for end < len(text) && text[end] != delimiter && text[end] != '}' {
			end++
		}
		if string(text[:end]) == "NULL" {
			return nil, text[end:]
		}
		return text[:end], text[end:]
	}
	element = []byte{}
	for i := 1; i < len(text); i++ {
		if text[i] == '"' {
			return element, text[i+1:]
		}
		if text[i] == '\\' && i+1 < len(text) {
			i++
		}
		element = append(element, text[i])
	}
	return element, nil
}
