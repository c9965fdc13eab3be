// Package decimal reads, compares and computes with the exact decimal numbers of entries.
//
// A decimal is stored as a MessagePack string in plain notation, such as "12.50". A [Number] is its
// value, and a [Type] the precision and scale that a field declares. [FromValue] also reads the forms
// that a field may have held before its declaration: integers, floats and the bytes of Go's decimal types.
//
// Numbers have PostgreSQL's order: -Infinity, the finite numbers, Infinity, NaN. Trailing zeros do not
// count in comparisons. [Number.AppendKey] gives bytes in the same order, for indexes and cursors.
//
// Nothing is rounded, except by [Number.Round] and [Sum.Mean]. Numbers of up to 18 digits are computed
// in 64 bits without allocating, and the others by github.com/cockroachdb/apd. The package is pure.
package decimal
