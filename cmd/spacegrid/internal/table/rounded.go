package table

import (
	"bytes"
	"strconv"
	"strings"
)

// keptDigits is how many digits every float gives back.
const keptDigits = 15

// Rounded returns the first number in a JSON text whose digits a float does not give back, or "".
// Integers are kept as they are.
func Rounded(text []byte) string {
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '"':
			for i++; i < len(text) && text[i] != '"'; i++ {
				if text[i] == '\\' {
					i++
				}
			}
		case c == '-' || c >= '0' && c <= '9':
			from := i
			for i+1 < len(text) && strings.IndexByte("0123456789.eE+-", text[i+1]) >= 0 {
				i++
			}
			if n := text[from : i+1]; len(n) > keptDigits && bytes.ContainsAny(n, ".eE") && !givenBack(string(n)) {
				return string(n)
			}
		}
	}
	return ""
}

// givenBack reports whether a number is a float as programs print it: with the fewest digits, or
// with a fixed number of them.
func givenBack(number string) bool {
	x, err := strconv.ParseFloat(number, 64)
	digits := significant(number)
	return err == nil && (digits == significant(strconv.FormatFloat(x, 'e', -1, 64)) || digits == significant(strconv.FormatFloat(x, 'e', len(digits)-1, 64)))
}

// significant returns the digits of a number without the zeros around them.
func significant(number string) string {
	mantissa, _, _ := strings.Cut(strings.ToLower(number), "e")
	return strings.Trim(strings.Replace(mantissa, ".", "", 1), "-0")
}
