package pgoracle

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// Null is the Value of a column without one. A Row leaves it out.
const Null Value = "NULL"

// Value is an SQL literal.
type Value string

// Int returns the literal of a number.
func Int(n int) Value { return Value(strconv.Itoa(n)) }

// Text returns the literal of a text without quotes.
func Text(s string) Value { return Value("'" + s + "'") }

// Unquoted returns the text or the digits, and reports whether it is a text.
func (v Value) Unquoted() (text string, quoted bool) {
	return strings.Trim(string(v), "'"), strings.HasPrefix(string(v), "'")
}

// String abbreviates a large value.
func (v Value) String() string {
	const shown = 40
	if len(v) > shown {
		return fmt.Sprintf("%s…'(%d bytes)", string(v[:shown/2]), len(v))
	}
	return string(cmp.Or(v, Null))
}

// Key names a row and its entry.
type Key struct{ Table, ID string }

// String returns the form that reports use.
func (k Key) String() string { return k.Table + "/" + k.ID }

// Row is the columns of a row, or the fields of an entry, that are not NULL.
type Row map[string]Value

// Rows is the content of tables or of spaces.
type Rows map[Key]Row

// SortedKeys returns the keys of some maps, in order and without duplicates.
func SortedKeys[M ~map[Key]V, V any](all ...M) (keys []Key) {
	for _, m := range all {
		keys = slices.AppendSeq(keys, maps.Keys(m))
	}
	slices.SortFunc(keys, func(a, b Key) int { return cmp.Or(cmp.Compare(a.Table, b.Table), cmp.Compare(a.ID, b.ID)) })
	return slices.Compact(keys)
}
