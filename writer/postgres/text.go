package postgres

import (
	"bytes"
	"math/big"
	"regexp"
	"strconv"
	"strings"
)

// Redis clients write everything as text, and JSON has no times. Such text is read here and not
// by the server, which would take "now" for a time, guess a zone, and round.

// maxNumberBytes bounds the text of a number that is calculated with.
const maxNumberBytes = 1024

// Reasons do not repeat the value: they are logged.
const (
	noNumber   = "the text is no number such as 12, -3.50 or 1e6"
	notWhole   = "the number is not whole"
	outOfRange = "the number is out of the range of the column"
)

// jsonNumber matches a number as JSON writes it. 007 and +41 are none: no column gives them back.
var jsonNumber = regexp.MustCompile(`^-?(0|[1-9]\d*)(\.\d+)?([eE][-+]?\d{1,3})?$`)

// exactly returns the number that a text says, or nil.
func exactly(text []byte) *big.Rat {
	if len(text) > maxNumberBytes || !jsonNumber.Match(text) {
		return nil
	}
	n, _ := new(big.Rat).SetString(string(text))
	return n
}

// wholeOfText reads an integer from low to high, or says why the text is none.
func wholeOfText(text []byte, low, high int64) (int64, string) {
	n := exactly(text)
	switch {
	case n == nil:
		return 0, noNumber
	case !n.IsInt():
		return 0, notWhole
	case !n.Num().IsInt64() || n.Num().Int64() < low || n.Num().Int64() > high:
		return 0, outOfRange
	}
	return n.Num().Int64(), ""
}

// doubleOfText reads a float that gives back every digit of the text, or says why there is none.
func doubleOfText(text []byte) (float64, string) {
	n := exactly(text)
	if n == nil {
		return 0, noNumber
	}
	f, err := strconv.ParseFloat(string(text), 64)
	if err != nil {
		return 0, outOfRange
	}
	mantissa, _, _ := strings.Cut(strings.ToLower(string(text)), "e")
	digits := len(strings.Trim(strings.Replace(mantissa, ".", "", 1), "-0"))
	for _, precision := range []int{-1, digits - 1} {
		if back := exactly(strconv.AppendFloat(nil, f, 'e', precision, 64)); back != nil && back.Cmp(n) == 0 {
			return f, ""
		}
	}
	return 0, "the number has more digits than a double precision keeps (use numeric)"
}

// boolOfText reads the words that PostgreSQL has for true and false.
func boolOfText(text []byte) (bool, string) {
	switch string(bytes.ToLower(text)) {
	case "true", "t", "yes", "y", "on", "1":
		return true, ""
	case "false", "f", "no", "n", "off", "0":
		return false, ""
	}
	return false, "the value is no boolean such as true, f or 1"
}
