package decimal_test

import (
	"bytes"
	"errors"
	"math/big"
	"math/rand/v2"
	"strings"
	"testing"

	shopspring "github.com/shopspring/decimal"

	"github.com/spacegrid/spacegrid/internal/encoding/decimal"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/proof/memorytest"
)

func parse(t testing.TB, text string) decimal.Number {
	t.Helper()
	n, err := decimal.Parse([]byte(text))
	if err != nil {
		t.Fatalf("%.60s: %v", text, err)
	}
	return n
}

// Every spelling of a number has one plain text with its scale, and anything else is refused.
func TestParse(t *testing.T) {
	for text, want := range map[string]string{
		"12.50": "12.50", "-0.00": "0.00", "+007": "7", ".5": "0.5", "5.": "5", "1.25e1": "12.5", "1E+3": "1000", "-15e-3": "-0.015",
		"-0e-20": "0.00000000000000000000", "999999999999999999": "999999999999999999", "1000000000000000000": "1000000000000000000",
		"0.000000000000000001": "0.000000000000000001", ".0000000000000000001": "0.0000000000000000001", "NaN": "NaN", "-Inf": "-Infinity",
	} {
		if got := parse(t, text).String(); got != want {
			t.Errorf("%s is %s, want %s", text, got, want)
		}
	}
	for text, want := range map[string]error{
		"": decimal.ErrSyntax, "-": decimal.ErrSyntax, ".": decimal.ErrSyntax, "12,50": decimal.ErrSyntax, "1.2.3": decimal.ErrSyntax,
		"1 000": decimal.ErrSyntax, "1e": decimal.ErrSyntax, "e1": decimal.ErrSyntax, "0x10": decimal.ErrSyntax, "1e999999": decimal.ErrTooLong,
		"1e-401": decimal.ErrTooLong, strings.Repeat("9", decimal.MaxWhole+1): decimal.ErrTooLong,
		"0." + strings.Repeat("9", decimal.MaxFraction+1): decimal.ErrTooLong,
	} {
		if _, err := decimal.Parse([]byte(text)); !errors.Is(err, want) {
			t.Errorf("%.20q: %v, want %v", text, err, want)
		}
	}
}

// A type changes only trailing zeros, and refuses what it cannot hold.
func TestFit(t *testing.T) {
	price := decimal.Type{Precision: 5, Scale: 2}
	for text, want := range map[string]string{"1": "1.00", "999.990": "999.99", "-.5": "-0.50", "NaN": "NaN"} {
		if got, err := price.Fit(parse(t, text)); err != nil || got.String() != want {
			t.Errorf("%s is %s, %v; want %s", text, got, err, want)
		}
	}
	for text, want := range map[string]error{"1.005": decimal.ErrRounded, "1000": decimal.ErrOverflow, "1000.00": decimal.ErrOverflow, "Infinity": decimal.ErrOverflow} {
		if _, err := price.Fit(parse(t, text)); !errors.Is(err, want) {
			t.Errorf("%s: %v, want %v", text, err, want)
		}
	}
	for operand, want := range map[string]error{
		strings.Repeat("9", 37): nil, strings.Repeat("9", 38): decimal.ErrOverflow, "NaN": decimal.ErrNotFinite,
		strings.Repeat("9", decimal.MaxOperand+1): decimal.ErrTooLong,
	} {
		if _, err := (decimal.Type{}).Add(parse(t, operand), decimal.FromInt(1)); !errors.Is(err, want) {
			t.Errorf("%.40s + 1: %v, want %v", operand, err, want)
		}
	}
}

// The forms that a field may have held before its declaration are read as the numbers that they show.
func TestFromValue(t *testing.T) {
	binary, err := shopspring.RequireFromString("-12.50").MarshalBinary()
	if err != nil {
		t.Fatal(err)
	}
	for want, v := range map[string][]byte{
		"0.1": msgp.AppendFloat(nil, 0.1), "-3": msgp.AppendInt(nil, -3), "18446744073709551615": msgp.AppendUint(nil, 1<<64-1),
		"-12.50": msgp.AppendBytes(nil, binary), "7.0": msgp.AppendBytes(nil, []byte("7.0")),
	} {
		if got, err := decimal.FromValue(v); err != nil || got.String() != want {
			t.Errorf("%x is %s, %v; want %s", v, got, err, want)
		}
	}
}

// draw returns a number near the boundaries between the representations.
func draw(r *rand.Rand) string {
	lengths := []int{0, 0, 1, 2, 9, 17, 18, 19, 38, 60}
	digits := func() string {
		b, alphabet := make([]byte, lengths[r.IntN(len(lengths))]), []string{"0123456789", "09", "9", "0", "0001"}[r.IntN(5)]
		for i := range b {
			b[i] = alphabet[r.IntN(len(alphabet))]
		}
		return string(b)
	}
	return []string{"", "-"}[r.IntN(2)] + "0" + digits() + "." + digits()
}

func rational(t testing.TB, n decimal.Number) *big.Rat {
	t.Helper()
	r, ok := new(big.Rat).SetString(n.String())
	if !ok {
		t.Fatalf("%s is no number", n)
	}
	return r
}

// Order, keys and arithmetic are those of rational numbers.
func TestAgainstRationals(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	var sum decimal.Sum
	total := new(big.Rat)
	for range 5000 {
		a, b := parse(t, draw(r)), parse(t, draw(r))
		x, y := rational(t, a), rational(t, b)
		if got, byKey, want := a.Compare(b), msgp.Compare(a.AppendKey(nil), b.AppendKey(nil)), x.Cmp(y); got != want || byKey != want {
			t.Fatalf("%s and %s compare as %d, by key as %d, want %d", a, b, got, byKey, want)
		}
		if got, err := a.Add(b.Neg()); err != nil || rational(t, got).Cmp(new(big.Rat).Sub(x, y)) != 0 || got.Scale() != max(a.Scale(), b.Scale()) {
			t.Fatalf("%s - %s = %s, %v", a, b, got, err)
		}
		if got, err := a.Mul(b); err != nil || rational(t, got).Cmp(new(big.Rat).Mul(x, y)) != 0 {
			t.Fatalf("%s * %s = %s, %v", a, b, got, err)
		}
		if got, err := a.Round(1); err != nil || rational(t, got).Cmp(rational(t, parse(t, x.FloatString(1)))) != 0 {
			t.Fatalf("%s rounds to %s, %v", a, got, err)
		}
		if err := sum.Add(a); err != nil {
			t.Fatal(err)
		}
		total.Add(total, x)
	}
	if got := sum.Total(); rational(t, got).Cmp(total) != 0 {
		t.Errorf("the sum is %s, want %s", got, total.FloatString(60))
	}
}

// NaN and the infinities are ordered as in PostgreSQL, and what is no number does not lie among the numbers.
func TestKeyOrder(t *testing.T) {
	ascending := [][]byte{msgp.AppendNil(nil), msgp.AppendString(nil, "n/a")}
	for text := range strings.FieldsSeq("-Infinity -1e60 -1e59 -1.01 -1 -1e-59 -1e-60 0 1e-60 1e-59 1 1.01 1e59 1e60 Infinity NaN") {
		ascending = append(ascending, msgp.AppendString(nil, text))
	}
	ascending = append(ascending, msgp.AppendBytes(nil, []byte{0x80}))
	for i, v := range ascending[1:] {
		if msgp.Compare(decimal.Key(nil, ascending[i]), decimal.Key(nil, v)) >= 0 || decimal.CompareValues(ascending[i], v) >= 0 {
			t.Errorf("%q is not below %q", ascending[i], v)
		}
	}
}

// Numbers of up to 18 digits are read, added, compared and indexed without allocating.
func TestSmallNumbersDoNotAllocate(t *testing.T) {
	v := msgp.AppendString(nil, "-1234567890123456.78")
	if allocs := memorytest.Allocations(0, 10, func() {
		var key, value decimal.KeyBuffer
		n, _ := decimal.FromValue(v)
		sum, _ := decimal.Type{Precision: 18, Scale: 2}.Add(n, decimal.FromInt(1))
		if sum.Compare(n) <= 0 || len(decimal.Key(key[:0], sum.AppendValue(value[:0]))) != 2+11 {
			t.Error("the sum or its key is wrong")
		}
	}); allocs > 0 {
		t.Errorf("%v allocations", allocs)
	}
}

// Any value is refused, or has a stored form that reads back as the same number with the same key.
func FuzzFromValue(f *testing.F) {
	f.Add(msgp.AppendString(nil, "-1.50e3"))
	f.Add(msgp.AppendBytes(nil, []byte{0xff, 0xff, 0xff, 0xfe, 2, 4, 0xe2}))
	f.Fuzz(func(t *testing.T, v []byte) {
		n, err := decimal.FromValue(v)
		if err != nil {
			return
		}
		back, err := decimal.FromValue(n.AppendValue(nil))
		if err != nil || back != n || !bytes.Equal(n.Trim().AppendKey(nil), n.AppendKey(nil)) {
			t.Fatalf("%s reads back as %s, %v", n, back, err)
		}
	})
}
