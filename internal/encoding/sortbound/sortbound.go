// Package sortbound encodes where the result of an ordered query ends. A transaction's commit carries that bound in the
// check of the query, which then ignores writes that sort after it.
package sortbound

import "encoding/binary"

const (
	flagDescending = 1 << iota
	flagDecimal
	flagsEnd
)

// Bound is a position in the order of a field. The first three fields are those of a space.Sort.
type Bound struct {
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
	dst = binary.AppendUvarint(append(dst, flags), uint64(len(b.By)))
	return append(append(dst, b.By...), b.Last...)
}

// Parse reads what Append wrote, and reports whether that is well formed. Last aliases encoded.
func Parse(encoded []byte) (Bound, bool) {
	if len(encoded) == 0 || encoded[0] >= flagsEnd {
		return Bound{}, false
	}
	size, n := binary.Uvarint(encoded[1:])
	if n <= 0 || size >= uint64(len(encoded)-1-n) {
		return Bound{}, false
	}
	rest := encoded[1+n:]
	return Bound{By: string(rest[:size]), Descending: encoded[0]&flagDescending != 0, Decimal: encoded[0]&flagDecimal != 0, Last: rest[size:]}, true
}
