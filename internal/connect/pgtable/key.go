package pgtable

import (
	"bytes"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// The separator and its escape are those of keys that are imported from files.
const keySeparator, keyEscape = ':', '\\'

var uuidPattern = regexp.MustCompile(`^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$`)

// AppendKey appends the key of a row, which has the text forms of c.Columns. Only the columns in
// c.Key are read. It fails if one of them is NULL, or if the key is empty or too long.
func (c *Codec) AppendKey(dst []byte, row [][]byte) ([]byte, error) {
	out := dst
	for _, i := range c.Key {
		if row[i] == nil {
			return dst, fmt.Errorf("key column %s is NULL", c.Columns[i].Name)
		}
	}
	spelled := c.parts
	if c.routing >= 0 {
		switch tag := c.tagOf(row); {
		case isTag(tag):
			out = append(append(append(out, '{'), tag...), '}')
		case c.untaggedKeys:
			out, spelled = append(out, noTag...), c.untaggedParts()
		default:
			return dst, c.errNoTag()
		}
	}
	for n, i := range spelled {
		part := c.Columns[i].Type.keyPart(row[i])
		if len(spelled) == 1 {
			out = append(out, part...)
			break
		}
		if n > 0 {
			out = append(out, keySeparator)
		}
		for _, b := range part {
			if b == keySeparator || b == keyEscape {
				out = append(out, keyEscape)
			}
			out = append(out, b)
		}
	}
	if n := len(out) - len(dst); n == 0 || n > space.MaxKeyBytes {
		return dst, fmt.Errorf("the key has %d bytes, and the grid takes 1 to %d", n, space.MaxKeyBytes)
	}
	return out, nil
}

// KeyRow is the inverse of AppendKey. It returns a row with the text forms of the columns in c.Key,
// and nil elsewhere. It fails for a key that no row has, such as "007" for an integer. Unless
// ExactKeys is true, the caller must also compare with the key of the row found.
func (c *Codec) KeyRow(key []byte) ([][]byte, error) {
	row, rest, spelled := make([][]byte, len(c.Columns)), key, c.parts
	if c.untaggedKeys && bytes.HasPrefix(key, []byte(noTag)) {
		rest, spelled = key[len(noTag):], c.untaggedParts()
	} else if c.routing >= 0 {
		tag, after, ok := bytes.Cut(key, []byte("}"))
		if !ok || key[0] != '{' {
			return nil, fmt.Errorf("the key does not begin with a {tag} for column %s", c.Columns[c.routing].Name)
		}
		row[c.routing], rest = tag[1:], after
	}
	parts := [][]byte{rest}
	if len(spelled) > 1 {
		if parts = splitKey(rest); len(parts) != len(spelled) {
			return nil, fmt.Errorf("the key does not have %d values separated by colons", len(spelled))
		}
	}
	for n, i := range spelled {
		row[i] = parts[n]
	}
	for _, i := range c.Key {
		var err error
		if row[i], err = c.Columns[i].Type.keyText(row[i]); err != nil {
			return nil, fmt.Errorf("key column %s: %w", c.Columns[i].Name, err)
		}
	}
	if back, err := c.AppendKey(nil, row); err != nil || !bytes.Equal(back, key) {
		return nil, errors.New("the key is not spelled as the key of its row would be")
	}
	return row, nil
}

func splitKey(key []byte) [][]byte {
	parts := [][]byte{nil}
	for i := 0; i < len(key); i++ {
		if key[i] == keySeparator {
			parts = append(parts, nil)
			continue
		}
		if key[i] == keyEscape && i+1 < len(key) {
			i++
		}
		parts[len(parts)-1] = append(parts[len(parts)-1], key[i])
	}
	return parts
}

// ExactKeys reports whether KeyRow by itself refuses every key that no row has. It goes by the types, so it does not
// hold for a column with a nondeterministic collation.
func (c *Codec) ExactKeys() bool {
	return !slices.ContainsFunc(c.Key, func(i int) bool { return !c.Columns[i].Type.ExactInKeys() })
}

// ExactInKeys is [Codec.ExactKeys] for one key column of this type.
func (t *Type) ExactInKeys() bool {
	if t.kind == kindText {
		return t.Cast != "name" && t.Cast != "bpchar" // the first truncates, and the second ignores trailing blanks
	}
	return slices.Contains([]kind{kindBool, kindInteger, kindPadded, kindBytea, kindUUID}, t.kind)
}

// keyPart returns how a text form is spelled in a key.
func (t *Type) keyPart(text []byte) []byte {
	switch t.kind {
	case kindBool:
		return strconv.AppendBool(nil, string(text) == "t")
	case kindPadded:
		return bytes.TrimRight(text, " ")
	case kindBytea:
		value, _ := t.AppendValue(nil, text)
		raw, _ := stringOrBytes(value)
		return raw
	case kindTimestamp, kindTimestamptz:
		if at, ok := parseTimestamp(text); ok {
			return at.AppendFormat(nil, time.RFC3339Nano)
		}
	}
	return text
}

// keyText is the inverse of keyPart. The result is never nil.
func (t *Type) keyText(part []byte) ([]byte, error) {
	switch {
	case t.kind == kindJSONB:
		return appendValidText([]byte{}, part)
	case t.kind == kindUUID && !uuidPattern.Match(part):
		return nil, errors.New("the value is not a UUID in lower case")
	case t.kind == kindTimestamp:
		if at, ok := ParseZonedTime(part); ok {
			return t.AppendText(nil, msgp.AppendTime(nil, at))
		}
		part = bytes.Replace(part, []byte("T"), []byte(" "), 1) // as the server prints it
	}
	return t.AppendText([]byte{}, msgp.AppendString(nil, part))
}
