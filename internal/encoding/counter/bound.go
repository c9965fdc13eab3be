package counter

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/internal/encoding/decimal"
)

const (
	namePattern   = `[\pL_][\pL\d_$]*|"(?:[^"]|"")+"`
	numberPattern = `-?\d+(?:\.\d+)?`
	// operandPattern also takes the two forms in which a filter marks a decimal, so that it reads a translated CHECK.
	operandPattern = `(?:(` + namePattern + `)|(` + numberPattern + `)|decimal\((` + namePattern + `)\)|decimal '(` + numberPattern + `)')`
)

var comparison = regexp.MustCompile(`^\s*` + operandPattern + `\s*([<>]=?)\s*` + operandPattern + `\s*$`)

// Bound is a comparison of a counter with a limit, which is another column or a constant. It holds while that column is null.
//
// A write is refused only if it leaves the bound broken and worse than it found it. SQL may push a row beyond its bound,
// and the writes that lead back must then pass.
type Bound struct {
	// Text is the bound as it was declared.
	Text         string
	lower, upper operand
	strict       bool
}

// operand is one side of a Bound.
type operand struct {
	name     string // empty for a constant
	constant decimal.Number
	counts   bool // the column is a counter, so null is 0
}

// ParseBound reads a bound such as "sold <= stock" or "stock >= 0", of which at least one side is among counters.
func ParseBound(text string, counters []string) (Bound, error) {
	parts := comparison.FindStringSubmatch(text)
	if parts == nil {
		return Bound{}, fmt.Errorf("the bound %q is not a comparison of a counter with a column or a number, such as sold <= stock", text)
	}
	left, leftErr := operandOf(parts[1]+parts[3], parts[2]+parts[4], counters)
	right, rightErr := operandOf(parts[6]+parts[8], parts[7]+parts[9], counters)
	switch operator := parts[5]; {
	case leftErr != nil || rightErr != nil:
		return Bound{}, fmt.Errorf("the bound %q has a number with too many digits", text)
	case !left.counts && !right.counts, left.name == right.name:
		return Bound{}, fmt.Errorf("the bound %q does not compare one of the counters %q with another column or a number", text, counters)
	case operator[0] == '<':
		return Bound{Text: text, lower: left, upper: right, strict: len(operator) == 1}, nil
	default:
		return Bound{Text: text, lower: right, upper: left, strict: len(operator) == 1}, nil
	}
}

func operandOf(name, number string, counters []string) (x operand, err error) {
	if name == "" {
		x.constant, err = decimal.Parse([]byte(number))
		return x, err
	}
	if name[0] == '"' {
		name = strings.ReplaceAll(name[1:len(name)-1], `""`, `"`)
	}
	return operand{name: name, counts: slices.Contains(counters, name)}, nil
}

// BoundsIn returns the bounds that the condition of a check consists of, or nil if it says anything else.
func BoundsIn(condition string, counters []string) (bounds []Bound) {
	for text := range strings.SplitSeq(condition, " and ") {
		b, err := ParseBound(text, counters)
		if err != nil {
			return nil
		}
		bounds = append(bounds, b)
	}
	return bounds
}

// Columns returns the names of the one or two columns, a counter first.
func (b *Bound) Columns() []string {
	names := []string{b.lower.name, b.upper.name}
	if !b.lower.counts {
		slices.Reverse(names)
	}
	return slices.DeleteFunc(names, func(name string) bool { return name == "" })
}

// Row returns the encoded value of a column, or nil if it has none.
type Row func(column string) []byte

// Refuses reports whether a write leaves the bound broken and worse than it was. before is nil for a new row.
func (b *Bound) Refuses(before, after Row) bool {
	lower, upper, known := b.sides(after)
	if order := lower.Compare(upper); !known || order < 0 || order == 0 && !b.strict {
		return false
	}
	if before == nil {
		return true
	}
	wasLower, wasUpper, known := b.sides(before)
	if !known {
		return true
	}
	if lower.Compare(wasLower) <= 0 && upper.Compare(wasUpper) >= 0 { // this needs no arithmetic, so it covers an infinite limit
		return false
	}
	excess, err := lower.Add(upper.Neg())
	wasExcess, wasErr := wasLower.Add(wasUpper.Neg())
	return err != nil || wasErr != nil || excess.Compare(wasExcess) > 0
}

func (b *Bound) sides(row Row) (lower, upper decimal.Number, ok bool) {
	lower, lowerOK := b.lower.in(row)
	upper, upperOK := b.upper.in(row)
	return lower, upper, lowerOK && upperOK
}

func (x *operand) in(row Row) (decimal.Number, bool) {
	if x.name == "" {
		return x.constant, true
	}
	value := row(x.name)
	if isNull(value) {
		return decimal.Number{}, x.counts
	}
	n, err := decimal.FromValue(value)
	return n, err == nil
}
