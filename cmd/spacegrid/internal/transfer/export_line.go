package transfer

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/entry/declared"
)

// The names in a line that has an entry's key beside its value:
//
//	{"$key":"ann","$value":{"name":"Ann"}}
//
// The value is an object of fields, or of bytes a string, or {"$bytes":…} if they are no
// text. Names with a $ are those that no file of somebody else is likely to have.
const (
	lineKey   = "$key"
	lineValue = "$value"
	lineBytes = "$bytes"
)

// entryLine is an entry as a line of a file has it.
type entryLine struct {
	key   []byte // nil if the line does not say it
	kind  grid.Kind
	value []byte    // of a structure: its request
	due   time.Time // of a waiting job
	// structure is set if kind is that of one.
	structure *structureLine
}

// appendLine appends an entry as a line that import makes the same entry of: its value
// alone if the key is that of the field keyField, so that other programs can read it.
func appendLine(dst []byte, keyField string, e *grid.Entry) ([]byte, error) {
	if keyInField(keyField, e) {
		return appendValue(dst, e)
	}
	dst, err := msgp.AppendJSON(append(dst, `{"`+lineKey+`":`...), msgp.AppendString(nil, e.Key))
	if err != nil {
		return nil, err
	}
	if dst, err = appendValue(append(dst, `,"`+lineValue+`":`...), e); err != nil {
		return nil, err
	}
	return append(dst, '}'), nil
}

// keyInField reports whether import finds the key of an entry in a field.
func keyInField(field string, e *grid.Entry) bool {
	if field == "" || e.Kind != grid.Fields {
		return false
	}
	if _, mistakable := msgp.Field(e.Value, lineKey); mistakable {
		return false
	}
	v, ok := msgp.Field(e.Value, field)
	if !ok {
		return false
	}
	key, err := grid.KeyOf(v)
	return err == nil && bytes.Equal(key, e.Key)
}

// appendValue appends the value of an entry as JSON.
func appendValue(dst []byte, e *grid.Entry) ([]byte, error) {
	if e.Kind == grid.Fields {
		return msgp.AppendJSON(dst, e.Value)
	}
	if utf8.Valid(e.Value) {
		var text bytes.Buffer
		enc := json.NewEncoder(&text)
		enc.SetEscapeHTML(false)
		err := enc.Encode(string(e.Value))
		return append(dst, bytes.TrimSuffix(text.Bytes(), []byte("\n"))...), err
	}
	dst = base64.StdEncoding.AppendEncode(append(dst, `{"`+lineBytes+`":"`...), e.Value)
	return append(dst, `"}`...), nil
}

// parseLine reads an object of fields, or a line with a key. def, which may be nil, says which numbers are decimals.
func parseLine(def *space.Definition, text []byte) (entryLine, error) {
	parts := members(text, lineKey, lineValue)
	if parts == nil {
		parts = members(text, lineDue, lineKey, lineValue)
	}
	var due time.Time
	if len(parts) == 3 {
		var err error
		if due, err = parseDue(parts[0]); err != nil {
			return entryLine{}, err
		}
		parts = parts[1:]
	}
	if parts == nil {
		if l, ok, err := parseStructureLine(text); ok {
			return l, err
		}
		return parseFields(def, text)
	}
	key, err := parseLineKey(parts[0])
	if err != nil {
		return entryLine{}, err
	}
	l := entryLine{key: key, kind: grid.Bytes}
	if blob := members(parts[1], lineBytes); blob != nil {
		err = json.Unmarshal(blob[0], &l.value)
	} else if parts[1][0] == '"' {
		l.value, err = parseText(parts[1])
	} else {
		l, err = parseFields(def, parts[1])
		l.key = key
	}
	if err != nil {
		return entryLine{}, fmt.Errorf("%s: %w", lineValue, err)
	}
	l.due = due
	return l, nil
}

func parseLineKey(text []byte) ([]byte, error) {
	key, err := msgp.FromJSON(nil, text)
	if err == nil {
		key, err = grid.KeyOf(key)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", lineKey, err)
	}
	return key, nil
}

// parseText reads a JSON string of any length.
func parseText(text []byte) ([]byte, error) {
	if !utf8.Valid(text) { // json would put something else in its place
		return nil, errors.New("the string is not UTF-8")
	}
	var s string
	err := json.Unmarshal(text, &s)
	if err == nil && strings.ContainsRune(s, utf8.RuneError) { // so it does for half a surrogate pair
		if _, strict := msgp.FromJSON(nil, text); errors.Is(strict, msgp.ErrJSON) {
			return nil, strict
		}
	}
	return []byte(s), err
}

func parseFields(def *space.Definition, text []byte) (entryLine, error) {
	value, err := declared.FromJSON(def, text)
	if err == nil && msgp.KindOf(value) != msgp.Map {
		err = errors.New("not a JSON object")
	}
	return entryLine{kind: grid.Fields, value: value}, err
}

// members returns the values of a JSON object that has exactly these names, or nil.
func members(text []byte, names ...string) []json.RawMessage {
	if !bytes.Contains(text, []byte(names[0])) { // most lines need not be read twice
		return nil
	}
	var all map[string]json.RawMessage
	if json.Unmarshal(text, &all) != nil || len(all) != len(names) {
		return nil
	}
	values := make([]json.RawMessage, len(names))
	for i, name := range names {
		if values[i] = all[name]; values[i] == nil {
			return nil
		}
	}
	return values
}
