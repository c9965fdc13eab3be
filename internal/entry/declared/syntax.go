package declared

import "strings"

// These checks are written by hand, because package regexp would add 300 kB to programs with the light client.

const (
	digits = "0123456789"
	// The longest parts of a plain number, in digits.
	maxWhole, maxFraction, maxExponent = 40, 40, 3
	// nanosecondDigits is the length of the fraction of a second that a timestamp keeps.
	nanosecondDigits = 9
)

// plainNumber reports whether text is a number as JSON writes it, short enough to be compared exactly at no cost.
// It refuses leading zeros, which would be lost.
func plainNumber(text string) bool {
	whole, rest := cutDigits(strings.TrimPrefix(text, "-"))
	if whole == "" || len(whole) > maxWhole || len(whole) > 1 && whole[0] == '0' {
		return false
	}
	if after, ok := cutAny(rest, "."); ok {
		var fraction string
		if fraction, rest = cutDigits(after); fraction == "" || len(fraction) > maxFraction {
			return false
		}
	}
	if after, ok := cutAny(rest, "eE"); ok {
		after, _ = cutAny(after, "+-")
		var exponent string
		if exponent, rest = cutDigits(after); exponent == "" || len(exponent) > maxExponent {
			return false
		}
	}
	return rest == ""
}

// belowNanoseconds reports whether a time in RFC 3339 has digits that a timestamp does not keep.
func belowNanoseconds(text string) bool {
	point := strings.IndexAny(text, ".,")
	if point < 0 {
		return false
	}
	fraction, _ := cutDigits(text[point+1:])
	return len(strings.TrimRight(fraction, "0")) > nanosecondDigits
}

// cutDigits splits text after its leading digits.
func cutDigits(text string) (leading, rest string) {
	rest = strings.TrimLeft(text, digits)
	return text[:len(text)-len(rest)], rest
}

// cutAny removes the first byte of text if it is one of chars.
func cutAny(text, chars string) (rest string, found bool) {
	if text == "" || !strings.Contains(chars, text[:1]) {
		return text, false
	}
	return text[1:], true
}
