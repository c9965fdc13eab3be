// Package sortbound encodes where the result of an ordered query ends. A transaction's commit carries that bound in the
// check of the query, which then ignores writes that sort after it.
package sortbound

import "encoding/binary"

const (
	flagDescending = 1 << iota
	flagDecimal
	flagEnum
	flagNullsLast
	flagsEnd
)

// SQLOrder says how the order of a field differs from that of its stored values, so that it agrees with SQL.
type SQLOrder struct {
	// Enum is the SQL type of a field that is an enum, and orders the values by its labels. It needs space.LevelConstraints.
	Enum string
	// NullsLast takes null for the greatest value, and an entry that lacks the field for null. It is set for a field that
	// is marked as a column, and needs space.LevelColumns.
	NullsLast bool
	// Cast, unless it is 0, says how the values of such a field are read. It needs NullsLast.
	Cast uint8
}

// Bound is a position in the order of a field. All fields but Last are those of a space.Sort.
type Bound struct {
	SQLOrder

	By                  string
	Descending, Decimal bool
	Last                []byte // the position of the last entry, as a Sort.After
}

// Append appends the binary form of b, which is never empty.
func (b *Bound) Append(dst []byte) []byte {
	var flags byte
	if b.Descending {
		flags |= flagDescending
	}
	if b.Decimal {
		flags |= flagDecimal
	}
	if b.Enum != "" {
		flags |= flagEnum
	}
	if b.NullsLast {
		flags |= flagNullsLast
	}
	if dst = appendText(append(dst, flags), b.By); b.Enum != "" {
		dst = appendText(dst, b.Enum)
	}
	if b.NullsLast {
		dst = append(dst, b.Cast)
	}
	return append(dst, b.Last...)
}

func appendText(dst []byte, text string) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(text))), text...)
}

// Parse reads what Append wrote, and reports whether that is well formed. Last aliases encoded.
func Parse(encoded []byte) (Bound, bool) {
	if len(encoded) == 0 || encoded[0] >= flagsEnd {
		return Bound{}, false
	}
	b := Bound{Descending: encoded[0]&flagDescending != 0, Decimal: encoded[0]&flagDecimal != 0}
	b.By, b.Last = cutText(encoded[1:])
	if encoded[0]&flagEnum != 0 {
		b.Enum, b.Last = cutText(b.Last)
	}
	if encoded[0]&flagNullsLast != 0 && len(b.Last) > 0 {
		b.NullsLast, b.Cast, b.Last = true, b.Last[0], b.Last[1:]
	}
	if len(b.Last) == 0 || encoded[0]&flagEnum != 0 && b.Enum == "" {
		return Bound{}, false
	}
	return b, true
}

// cutText is the inverse of appendText. Nothing is left of what is malformed.
func cutText(encoded []byte) (text string, rest []byte) {
	size, n := binary.Uvarint(encoded)
	if n <= 0 || size > uint64(len(encoded)-n) {
		return "", nil
	}
	rest = encoded[n:]
	return string(rest[:size]), rest[size:]
}
