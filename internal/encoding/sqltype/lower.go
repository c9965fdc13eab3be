package sqltype

import (
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// PostgreSQL decides ILIKE by putting text and pattern in lower case, under the column's collation. The casts AsLower,
// AsSimpleLower and AsFullLower do the same.

// lowerKey returns a string in lower case.
func (c Cast) lowerKey(buffer, v []byte) []byte {
	text, _, err := msgp.ReadString(v)
	if err != nil {
		return v
	}
	var room [64]byte
	lower := room[:0]
	for i := 0; i < len(text); {
		r, size := utf8.DecodeRune(text[i:])
		switch {
		case r >= utf8.RuneSelf && (c == AsLower || !hasStableCase(r)):
			lower = append(lower, text[i:i+size]...)
		case c == AsFullLower && r == 'İ':
			lower = append(lower, "i\u0307"...)
		case c == AsFullLower && r == 'Σ' && endsWord(string(text[:i]), string(text[i+size:])):
			lower = append(lower, "ς"...)
		default:
			lower = utf8.AppendRune(lower, unicode.ToLower(r))
		}
		i += size
	}
	return msgp.AppendString(buffer, lower)
}

// SimpleLower is AsSimpleLower for one letter.
func SimpleLower(r rune) rune {
	if hasStableCase(r) {
		return unicode.ToLower(r)
	}
	return r
}

// hasStableCase reports whether r is in the Latin, Greek, Cyrillic or Armenian blocks, or is the sign for ohm, kelvin or ångström.
// Unicode still adds letters to other blocks, so replicas that were built with different versions of Go could disagree there.
func hasStableCase(r rune) bool {
	return r < 0x590 || r >= 0x1e00 && r < 0x2000 || r == '\u2126' || r == '\u212a' || r == '\u212b'
}

// FoldsCase reports whether the casts know every capital of the letters of a pattern.
func FoldsCase(pattern string) bool {
	return !strings.ContainsFunc(pattern, func(letter rune) bool {
		for r := unicode.SimpleFold(letter); ; r = unicode.SimpleFold(r) {
			if unknown := !hasStableCase(r) && unicode.ToLower(r) != r; unknown || r == letter {
				return unknown
			}
		}
	})
}

// endsWord is Unicode's condition Final_Sigma: a cased letter comes before, and none after.
func endsWord(before, after string) bool {
	previous, _ := utf8.DecodeLastRuneInString(strings.TrimRightFunc(before, isCaseIgnorable))
	next, _ := utf8.DecodeRuneInString(strings.TrimLeftFunc(after, isCaseIgnorable))
	return isCased(previous) && !isCased(next)
}

func isCased(r rune) bool {
	return hasStableCase(r) && unicode.In(r, unicode.Lu, unicode.Ll, unicode.Lt)
}

func isCaseIgnorable(r rune) bool {
	return strings.ContainsRune("'.:·\u0387‘’\u2024\u2027", r) || hasStableCase(r) && unicode.In(r, unicode.Mn, unicode.Me, unicode.Cf, unicode.Lm, unicode.Sk)
}
