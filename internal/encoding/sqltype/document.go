package sqltype

import (
	"bytes"
	"encoding/json"
	"slices"
	"strconv"
	"strings"

	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// textField is the only field of a map that holds a jsonb document as text, because it has no exact value.
const textField = "$json"

// AppendDocumentText appends the value that holds a document as text.
func AppendDocumentText(dst, text []byte) []byte {
	return msgp.AppendString(msgp.AppendString(msgp.AppendMapHeader(dst, 1), textField), text)
}

// DocumentText returns the text of a document that is held as text.
func DocumentText(value []byte) (text []byte, ok bool) {
	if pairs, _, err := msgp.ReadMapHeader(value); err != nil || pairs != 1 {
		return nil, false
	}
	field, _ := msgp.Field(value, textField)
	text, _, err := msgp.ReadString(field)
	return text, err == nil
}

// Locate returns the value at a path of names between dots. AsPart also looks into a document that is held as text.
func (c Cast) Locate(fields []byte, path string) (value []byte, ok bool) {
	if value, ok = msgp.FieldPath(fields, path); ok || c != AsPart || !bytes.Contains(fields, []byte(textField)) {
		return value, ok
	}
	return Part(fields, strings.Split(path, "."))
}

// Part returns the value that steps lead to. The first names a jsonb column, whose document may be held as text. A number of
// such a document becomes the nearest float, as it does in a filter.
func Part(fields []byte, steps []string) (value []byte, ok bool) {
	value, ok = msgp.Field(fields, steps[0])
	if text, isText := DocumentText(value); ok && isText && !slices.Equal(steps[1:], []string{textField}) {
		return partOfText(text, steps[1:])
	}
	for i := 1; ok && i < len(steps); i++ {
		value, ok = msgp.Field(value, steps[i])
	}
	return value, ok
}

// partOfText converts only the part, since the whole document may be nested too deep.
func partOfText(text []byte, steps []string) (value []byte, ok bool) {
	for _, step := range steps {
		var members map[string]json.RawMessage
		if json.Unmarshal(text, &members) != nil || members[step] == nil {
			return nil, false
		}
		text = members[step]
	}
	value, err := msgp.FromJSON(nil, withHugeIntegersAsFloats(text))
	if err != nil {
		return AppendDocumentText(nil, text), true
	}
	return value, true
}

// withHugeIntegersAsFloats returns JSON in which each integer beyond 64 bits has a point.
func withHugeIntegersAsFloats(text []byte) []byte {
	out := make([]byte, 0, len(text))
	for len(text) > 0 {
		n := tokenLength(text)
		out = append(out, text[:n]...)
		if isHugeInteger(string(text[:n])) {
			out = append(out, ".0"...)
		}
		text = text[n:]
	}
	return out
}

// tokenLength returns the length of the string or number at the start of JSON, and otherwise 1.
func tokenLength(text []byte) int {
	if text[0] != '"' {
		return max(1, len(text)-len(bytes.TrimLeft(text, "0123456789+-.eE")))
	}
	n := 1
	for ; n < len(text) && text[n] != '"'; n++ {
		if text[n] == '\\' {
			n++
		}
	}
	return min(n+1, len(text))
}

func isHugeInteger(token string) bool {
	digits := strings.TrimPrefix(token, "-")
	if digits == "" || strings.Trim(digits, "0123456789") != "" {
		return false
	}
	_, signed := strconv.ParseInt(token, 10, 64)
	_, unsigned := strconv.ParseUint(token, 10, 64)
	return signed != nil && unsigned != nil
}
