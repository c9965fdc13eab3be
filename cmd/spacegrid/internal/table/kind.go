package table

import (
	"encoding/hex"
	"slices"
	"strings"
)

// Type is what the cells of a column are read as.
type Type uint8

// The types of a column. A column has the first that all of its cells can be read as.
const (
	Int Type = iota
	Float
	Bool
	Date // a day, at midnight UTC
	Time
	JSON
	Bytes // only where it is asked for
	Text
	Decimal // only where it is asked for; its value is the text of its digits
	types
)

var typeNames = [types]string{"int", "float", "bool", "date", "time", "json", "bytes", "text", "decimal"}

func (t Type) String() string { return typeNames[t] }

// TypeNames returns the names of all types.
func TypeNames() []string { return typeNames[:] }

// ParseType returns the type of a name.
func ParseType(name string) (Type, bool) {
	at := slices.Index(typeNames[:], name)
	return Type(max(at, 0)), at >= 0
}

// truths are the pairs of words for true and false, in lower case. The first of them
// makes a column one of truths, others need somebody to say so.
var truths = [][2]string{{"true", "false"}, {"t", "f"}, {"yes", "no"}, {"y", "n"}, {"on", "off"}, {"1", "0"}}

// truthOf returns the pair that a cell is of, or -1, and whether it says true.
func truthOf(cell string) (pair int, truth bool) {
	text := trim(cell)
	if len(text) == 0 || len(text) > len("false") {
		return -1, false
	}
	for i, words := range truths {
		if strings.EqualFold(text, words[0]) {
			return i, true
		}
		if strings.EqualFold(text, words[1]) {
			return i, false
		}
	}
	return -1, false
}

// byteaOf reads bytes as PostgreSQL writes them: \x00ff.
func byteaOf(cell string) ([]byte, bool) {
	digits, ok := strings.CutPrefix(cell, `\x`)
	if !ok {
		return nil, false
	}
	b, err := hex.DecodeString(digits)
	return b, err == nil
}
