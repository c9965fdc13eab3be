package form

import (
	"encoding/json"
	"regexp"
	"slices"
	"strconv"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/predicate"
	"github.com/spacegrid/spacegrid/internal/encoding/decimal"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/encoding/sqltype"
	"github.com/spacegrid/spacegrid/internal/entry/declared"
)

// decimalType matches decimal(p) and decimal(p,s).
var decimalType = regexp.MustCompile(`^decimal *\( *(\d{1,2}) *(?:, *(\d{1,2}) *)?\)$`)

// ParseField reads the declaration of a field. Its type is one of ParseType, decimal(p,s), decimal(p), or an SQL type
// such as date, uuid or enum(low|high). The mark of a column may follow, as in "int column" or "any column(real)".
func ParseField(path, word string) (space.Field, error) {
	word, mark := sqltype.CutMark(word)
	f, err := parseUnmarkedField(path, word)
	f.Column = string(mark)
	return f, err
}

func parseUnmarkedField(path, word string) (space.Field, error) {
	if f, ok := declared.SQLField(path, word); ok {
		return f, nil
	}
	m := decimalType.FindStringSubmatch(word)
	if m == nil {
		t, err := ParseType(word)
		return space.Field{Path: path, Type: t}, err
	}
	precision, _ := strconv.ParseUint(m[1], 10, 8)
	scale, _ := strconv.ParseUint(m[2], 10, 8) // 0 if there is none
	if precision < 1 || precision > space.MaxDecimalDigits || scale > precision {
		return space.Field{}, refuse("write decimal(12,2), or decimal for any scale",
			"%s: a decimal has 1 to %d digits, and no more than these after the point", word, space.MaxDecimalDigits)
	}
	return space.Field{Path: path, Type: predicate.Decimal, Precision: uint8(precision), Scale: uint8(scale)}, nil
}

// decodeWithDigits decodes the JSON of arguments or a template. A number that a float would round keeps its
// digits, in case it is compared with a decimal field.
func decodeWithDigits(text []byte) (any, error) {
	var rounded [][]string
	b, err := msgp.FromJSONWithDigits(nil, text, func(steps []string, digits []byte) bool {
		if !decimal.RoundedByFloat(digits) || !isFloat(digits) {
			return false
		}
		rounded = append(rounded, slices.Clone(steps))
		return true
	})
	if err != nil {
		return nil, err
	}
	v, err := msgp.Decode(b)
	for _, steps := range rounded {
		v = withDigitsAt(v, steps)
	}
	return v, err
}

func isFloat(digits []byte) bool {
	b, _ := msgp.FromJSON(nil, digits)
	return msgp.KindOf(b) == msgp.Float
}

// withDigitsAt replaces the text of a number, to which steps lead in a decoded value, by its float and digits.
func withDigitsAt(v any, steps []string) any {
	if len(steps) == 0 {
		text, _ := v.(string)
		f, _ := strconv.ParseFloat(text, 64)
		return msgp.Digits{Value: f, Text: text}
	}
	switch v := v.(type) {
	case []any:
		if i, err := strconv.Atoi(steps[0]); err == nil && i < len(v) {
			v[i] = withDigitsAt(v[i], steps[1:])
		}
	case map[string]any:
		if inner, ok := v[steps[0]]; ok {
			v[steps[0]] = withDigitsAt(inner, steps[1:])
		}
	}
	return v
}

// addDecimal completes an addition to a decimal field, whose amount and bounds may be numbers or strings.
func (m *mutation) addDecimal(def *space.Definition, out *space.Mutation) (err error) {
	out.Code = space.MutAddDecimal
	for _, part := range []struct {
		text json.RawMessage
		to   *[]byte
	}{{m.Value, &out.Arg}, {m.Min, &out.Min}, {m.Max, &out.Max}} {
		if len(part.text) > 0 && err == nil {
			*part.to, err = declared.FromJSON(def, part.text, declared.Target(out)...)
		}
	}
	return err
}
