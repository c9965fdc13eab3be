package predicate_test

import (
	"bytes"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/grid/space/predicate"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

func withDecimalPrice(text string, args ...any) (*predicate.Predicate, error) {
	p, err := predicate.Parse(text, args...)
	if err != nil {
		return nil, err
	}
	return p.WithDecimals(func(path string) bool { return path == "price" })
}

// Comparisons with a decimal field are exact, and mean the same as text and as bytes.
func TestDecimalConditions(t *testing.T) {
	long := msgp.Digits{Value: 1234567890123456.78, Text: "1234567890123456.78"}
	for _, c := range []struct {
		text       string
		args       []any
		pass, fail string // values of price, as JSON
	}{
		{"price < 50", nil, `"4.95" 49 49.99 "-Infinity"`, `"103.95" "50.00" "NaN" "n/a" null`},
		{"50 <= price", nil, `"50.00" "NaN"`, `"9.00"`},
		{"price = '4.9'", nil, `"4.90" 4.9`, `"4.91"`},
		{"price <> 4.9", nil, `"4.91"`, `"4.900" null`},
		{"price = 0.1 + 0.2", nil, `"0.30"`, `"0.30000000000000004"`},
		{"price = 1234567890123456.78", nil, `"1234567890123456.78"`, `"1234567890123456.8" "1234567890123456.75"`},
		{"price = ?", []any{long}, `"1234567890123456.78"`, `"1234567890123456.8"`},
		{"price in (1234567890123456.78, 1234567890123456.79)", nil, `"1234567890123456.78" "1234567890123456.79"`, `"1234567890123456.8"`},
		{"price not in [1, 1234567890123456.78]", nil, `"1234567890123456.8"`, `"1.0" "1234567890123456.78"`},
		{"price in ?", []any{[]any{"2", long}}, `"1234567890123456.78" 2`, `"1234567890123456.8"`},
		{"price > 123456789012345678901234567890", nil, `"123456789012345678901234567890.1"`, `"123456789012345678901234567890"`},
		{"price + ? <= ?", []any{"0.20", "0.30"}, `"0.10"`, `"0.11" "NaN"`},
		{"price * seats - 0.1 = 0.2", nil, `"0.10"`, `"0.11"`},
		{"price / -3 * seats = -1", nil, `"1.00"`, `"0.99"`},
		{"price / 3 in (0.5, 1)", nil, `"1.50" 3`, `"1.49"`},
		{"-price % 0.25 = -0.05", nil, `"1.30"`, `"1.25"`},
		{"price / 0 is null and price + 1 is not null", nil, `"1"`, `"NaN"`},
		{"price = decimal 'NaN'", nil, `"NaN"`, `"Infinity"`},
		{"price prefix '4.'", nil, `"4.95"`, `"14.95"`},
	} {
		p, err := withDecimalPrice(c.text, c.args...)
		if err != nil {
			t.Errorf("%s: %v", c.text, err)
			continue
		}
		decoded, err := predicate.Decode(p.Append(nil))
		if err != nil {
			t.Fatalf("%s does not decode: %v", c.text, err)
		}
		if parsed, err := predicate.Parse(p.String()); err != nil || !bytes.Equal(parsed.Append(nil), p.Append(nil)) {
			t.Errorf("%s does not read back from %s: %v", c.text, p, err)
		}
		for want, prices := range map[bool]string{true: c.pass, false: c.fail} {
			for price := range strings.FieldsSeq(prices) {
				fields, err := msgp.FromJSON(nil, []byte(`{"seats":3,"price":`+price+`}`))
				if err != nil || p.Match(fields) != want || decoded.Match(fields) != want {
					t.Errorf("%s of %s is not %v (%v)", c.text, price, want, err)
				}
			}
		}
	}
}

// A constant that is no decimal is refused, rather than matching nothing.
func TestDecimalRefusals(t *testing.T) {
	for text, want := range map[string]string{
		"price < '12,50'": "price < '12,50': '12,50' is no decimal", "price = '1e999999'": "too many digits", "price = 1e-999999": "too many digits",
		"price in (1, true)": "true is no decimal", "decimal(price) prefix '1'": "a decimal has no prefix", "price < decimal 'NaN' + 1": "not finite",
		"not decimal(price)": "a value where a condition should be",
	} {
		if _, err := withDecimalPrice(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", text, err, want)
		}
	}
}
