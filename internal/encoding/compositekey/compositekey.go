// Package compositekey spells the key of an entry that several fields identify, as readers and imports do: the text
// of each value, separated by colons. A backslash escapes a colon or a backslash in a value. A key of one value is
// that value's text, without escapes.
package compositekey

import (
	"strconv"
	"time"

	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

const separator, escape = ':', '\\'

// Join returns the key that has the given parts.
func Join(parts [][]byte) []byte {
	if len(parts) == 1 {
		return parts[0]
	}
	var key []byte
	for i, part := range parts {
		if i > 0 {
			key = append(key, separator)
		}
		for _, b := range part {
			if b == separator || b == escape {
				key = append(key, escape)
			}
			key = append(key, b)
		}
	}
	return key
}

// Split is the inverse of Join for a key of several parts.
func Split(key []byte) [][]byte {
	parts := [][]byte{nil}
	for i := 0; i < len(key); i++ {
		if key[i] == separator {
			parts = append(parts, nil)
			continue
		}
		if key[i] == escape && i+1 < len(key) {
			i++
		}
		parts[len(parts)-1] = append(parts[len(parts)-1], key[i])
	}
	return parts
}

// Part returns the text of a MessagePack value in a key. It reports false for null, floats, lists and maps.
func Part(value []byte) ([]byte, bool) {
	decoded, err := msgp.Decode(value)
	if err != nil {
		return nil, false
	}
	switch v := decoded.(type) {
	case string:
		return []byte(v), true
	case []byte:
		return v, true
	case int64:
		return strconv.AppendInt(nil, v, 10), true
	case uint64:
		return strconv.AppendUint(nil, v, 10), true
	case bool:
		return strconv.AppendBool(nil, v), true
	case time.Time:
		return v.UTC().AppendFormat(nil, time.RFC3339Nano), true
	}
	return nil, false
}

// Of returns the key that the named top-level fields of a map spell. It reports false if Part refuses one of them.
func Of(fields []byte, names []string) ([]byte, bool) {
	parts := make([][]byte, len(names))
	for i, name := range names {
		value, ok := msgp.Field(fields, name)
		if ok {
			parts[i], ok = Part(value)
		}
		if !ok {
			return nil, false
		}
	}
	return Join(parts), true
}
