package table

import (
	"math"
	"strconv"
	"strings"
	"unicode"
)

// strictInt reads an integer that would be written out again as it stands, so that 007
// and +1 stay text.
func strictInt(cell string) (int64, bool) {
	n, err := strconv.ParseInt(cell, 10, 64)
	return n, err == nil && strconv.FormatInt(n, 10) == cell
}

// strictFloat reads a number that would be written out again as it stands.
func strictFloat(cell string) (float64, bool) {
	digits := 0
	if point := strings.IndexByte(cell, '.'); point >= 0 {
		digits = len(cell) - point - 1
	}
	x, err := strconv.ParseFloat(cell, 64)
	return x, err == nil && !math.IsNaN(x) && !math.IsInf(x, 0) && strconv.FormatFloat(x, 'f', digits, 64) == cell
}

// numeral is a cell as a number, in the digits of programs: 1234.5. A character that
// stands once may be a decimal mark or stand between thousands, so there are two, of
// which one is empty if the cell is no number that way.
type numeral struct {
	point string // a point is the decimal mark
	comma string // a comma is
	open  bool   // written without brackets
}

func (n numeral) ok() bool { return n.point != "" || n.comma != "" }

// in returns the numeral for a decimal mark, or for none if both give the same.
func (n numeral) in(decimal byte) string {
	switch {
	case decimal == ',':
		return n.comma
	case decimal == '.' || n.point == n.comma:
		return n.point
	}
	return ""
}

// Numbers have this many bytes at most, however they are written.
const maxNumeral = 64

// numeralOf reads a cell as a spreadsheet shows a number: with marks between thousands,
// a decimal comma, an exponent such as E+03, digits of full width, a minus sign of any
// kind on either side, or brackets for it.
func numeralOf(cell string) numeral {
	n := longNumeralOf(cell)
	n.point, n.comma = heldByFloat(n.point), heldByFloat(n.comma)
	return n
}

// heldByFloat returns a numeral, or "" if it has more digits than a float holds.
func heldByFloat(digits string) string {
	if digits == "" || strings.ContainsAny(digits, "eE") {
		return digits
	}
	if _, ok := strictFloat(digits); !ok {
		return ""
	}
	return digits
}

// longNumeralOf is numeralOf for any number of digits.
func longNumeralOf(cell string) numeral {
	text := trim(cell)
	if text == "" || len(text) > maxNumeral || text[0] >= 'A' && text[0] <= 'z' {
		return numeral{}
	}
	text = strings.Map(plainMark, text)
	n := numeral{open: true}
	minus := false
	if inner, ok := strings.CutPrefix(text, "("); ok {
		if text, ok = strings.CutSuffix(inner, ")"); !ok {
			return numeral{}
		}
		minus, n.open = true, false
	} else if text, minus = strings.CutPrefix(text, "-"); !minus && strings.ContainsAny(text, ".,") {
		text, minus = strings.CutSuffix(text, "-") // 2- alone may be a mark at school
	}
	if text == "" || text[0] < '0' || text[0] > '9' {
		return numeral{}
	}
	text, exponent, ok := cutExponent(text)
	if !ok {
		return numeral{}
	}
	read := func(decimal, between byte) string {
		digits := plainDigits(text, decimal, between)
		if digits == "" || exponent != "" && !strings.Contains(digits, ".") && len(digits) > 1 {
			return ""
		}
		if minus {
			digits = "-" + digits
		}
		return digits + exponent
	}
	n.point, n.comma = read('.', ','), read(',', '.')
	return n
}

// plainMark puts the characters that programs read in place of those that people see.
func plainMark(r rune) rune {
	switch {
	case r >= '０' && r <= '９':
		return r - '０' + '0'
	case r == '．':
		return '.'
	case r == '，':
		return ','
	case r == '−' || r == '–' || r == '－':
		return '-'
	case r == '’':
		return '\''
	case r == '\u00a0' || r == '\u202f' || r == '\u2009':
		return '_' // a space that keeps a number together
	}
	return r
}

// cutExponent cuts an exponent off. It has a sign and two digits at least, as programs
// write it: 1E5 is more often a code.
func cutExponent(text string) (mantissa, exponent string, ok bool) {
	at := strings.IndexAny(text, "eE")
	if at < 0 {
		return text, "", true
	}
	exponent = text[at:]
	if len(exponent) < 4 || len(exponent) > 5 || exponent[1] != '+' && exponent[1] != '-' || !allDigits(exponent[2:]) {
		return "", "", false
	}
	return text[:at], exponent, true
}

func allDigits(s string) bool {
	for i := range len(s) {
		if s[i] < '0' || s[i] > '9' {
			return false
		}
	}
	return s != ""
}

// plainDigits returns an unsigned number without what stands between its thousands and
// with a point for its decimal mark, or "" if it is none.
func plainDigits(text string, decimal, between byte) string {
	whole, fraction, fractional := strings.Cut(text, string(decimal))
	if fractional && !allDigits(fraction) {
		return ""
	}
	mark := strings.IndexFunc(whole, func(r rune) bool { return r < '0' || r > '9' })
	if mark >= 0 {
		c := whole[mark]
		// A space alone may as well part the halves of a telephone number.
		if c != between && c != '\'' && c != '_' && (c != ' ' || !fractional) {
			return ""
		}
		groups := strings.Split(whole, string(c))
		if len(groups[0]) > 3 || groups[0] == "" || groups[0][0] == '0' {
			return ""
		}
		for _, group := range groups[1:] {
			if len(group) != 3 || !allDigits(group) {
				return ""
			}
		}
		if c == '.' && !fractional && isAddress(groups) {
			return ""
		}
		whole = strings.Join(groups, "")
	}
	if whole == "" || len(whole) > 1 && whole[0] == '0' {
		return ""
	}
	if !fractional {
		return whole
	}
	return whole + "." + fraction
}

// isWhole reports whether digits are those of an integer, be it written 12.00. A number
// with an exponent may have been rounded and is none.
func isWhole(digits string) bool {
	_, fraction, _ := strings.Cut(digits, ".")
	return strings.Trim(fraction, "0") == "" && !strings.ContainsAny(digits, "eE")
}

// isAddress reports whether numbers with points between them are those of an IP address.
func isAddress(groups []string) bool {
	for _, g := range groups {
		if g > "255" && len(g) == 3 {
			return false
		}
	}
	return len(groups) == 4
}

// hasUnit reports whether a cell is a number with a currency, a per cent sign or a short
// unit: $5, 12 %, 3.5 mm.
func hasUnit(cell string) bool {
	const signs = "$€£¥₹%"
	text := trim(cell)
	number := trim(strings.Trim(text, signs))
	if at := strings.LastIndexByte(number, ' '); at > 0 && len(number)-at <= len(" km/h") && !strings.ContainsAny(number[at:], "0123456789") {
		number = trim(number[:at])
	}
	return len(number) < len(text) && numeralOf(number).ok()
}

// trim removes white space of all kinds, and byte order marks, from both ends.
func trim(s string) string {
	if s == "" || s[0] > ' ' && s[0] < 0x80 && s[len(s)-1] > ' ' && s[len(s)-1] < 0x80 {
		return s
	}
	return strings.TrimFunc(s, func(r rune) bool { return unicode.IsSpace(r) || r == '\ufeff' })
}

// absent lists what stands in a cell that has no value, in lower case. Among numbers,
// days and truths it is nothing else.
var absent = map[string]bool{
	"-": true, "--": true, "–": true, "—": true, "?": true, ".": true, "..": true, "…": true, `\n`: true,
	"n/a": true, "na": true, "n.a.": true, "nan": true, "nil": true, "none": true, "null": true, "<na>": true, "nat": true,
	"#n/a": true, "#div/0!": true, "#value!": true, "#ref!": true, "#name?": true, "#num!": true, "#null!": true, "#error!": true,
}

// maxAbsent is the length of the longest of them.
const maxAbsent = 8

func isAbsent(cell string) bool {
	if strings.HasPrefix(cell, "0000-00-00") { // as MySQL writes it
		return true
	}
	if cell == "" || len(cell) > maxAbsent+2 || cell[0] >= '0' && cell[0] <= '9' {
		return false
	}
	text := trim(cell)
	return text == "" || absent[strings.ToLower(text)]
}
