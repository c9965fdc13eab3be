package decimals

import (
	"fmt"
	"math/rand/v2"
	"strings"
)

// column is a type in both systems. A precision of 0 is any scale.
type column struct{ precision, scale int }

var columns = []column{{12, 2}, {18, 4}, {38, 10}, {0, 0}, {3, 3}, {20, 0}, {0, 0}}

// drawer draws the values and conditions of one round.
type drawer struct {
	*rand.Rand
	column
	// special admits NaN, infinities and long numbers. The grid refuses to compute with those, so such a round
	// only compares them.
	special bool
	seen    []string // so that values repeat, and conditions hit them
}

func (d *drawer) digits(most int) string {
	b, alphabet := make([]byte, []int{most, d.IntN(most + 1), min(most, 2)}[d.IntN(3)]), []string{"0123456789", "0123456789", "09", "9", "01"}[d.IntN(5)]
	for i := range b {
		b[i] = alphabet[d.IntN(len(alphabet))]
	}
	return string(b)
}

// number draws a finite number that the column holds.
func (d *drawer) number() string {
	whole, fraction := d.precision-d.scale, d.scale
	switch {
	case d.precision == 0 && d.special:
		whole, fraction = 60, 60
	case d.precision == 0:
		whole, fraction = 20, 17
	}
	text := []string{"", "", "-"}[d.IntN(3)] + "0" + d.digits(whole) + "." + d.digits(fraction)
	return strings.TrimSuffix(text, ".")
}

// value draws what a row holds.
func (d *drawer) value() (text string) {
	switch n := d.IntN(12); {
	case n < 2 && len(d.seen) > 0:
		return d.seen[d.IntN(len(d.seen))]
	case n == 2 && d.special && d.precision == 0:
		text = []string{"NaN", "Infinity", "-Infinity"}[d.IntN(3)]
	case n == 2 && d.special:
		text = "NaN"
	default:
		text = d.number()
	}
	d.seen = append(d.seen, text)
	return text
}

// constant draws a literal that means the same in both languages: at, beside or away from a stored value.
func (d *drawer) constant() string {
	text := d.seen[d.IntN(len(d.seen))]
	switch n := d.IntN(4); {
	case strings.ContainsAny(text, "NI"):
		return "'" + text + "'"
	case n == 0:
		return d.number()
	case n == 1 && strings.Contains(text, "."):
		return text + []string{"00", "00000000001"}[d.IntN(2)]
	case n == 2:
		return "'" + text + "'"
	}
	return text
}

// condition draws a condition on the decimal x and the integer n.
func (d *drawer) condition() string {
	op := []string{"=", "<>", "<", "<=", ">", ">="}[d.IntN(6)]
	switch n := d.IntN(10); {
	case n == 0:
		return fmt.Sprintf("x between %s and %s", d.constant(), d.constant())
	case n == 1:
		return fmt.Sprintf("x %s (%s, %s, %s)", []string{"in", "not in"}[d.IntN(2)], d.constant(), d.constant(), d.constant())
	case n == 2:
		return fmt.Sprintf("n = %d and x %s %s", d.IntN(3), op, d.constant())
	case n == 3:
		return fmt.Sprintf("not (x %s %s or %s > x)", op, d.constant(), d.constant())
	case n == 4 && !d.special:
		return fmt.Sprintf("x * n - %s %s %s", d.constant(), op, d.constant())
	case n == 5 && !d.special:
		return fmt.Sprintf("x * x + x %% 0.7 %s %s * x", op, d.constant())
	}
	return fmt.Sprintf("x %s %s", op, d.constant())
}
