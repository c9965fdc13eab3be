package longdouble_test

import (
	"math"
	"testing"

	"github.com/spacegrid/spacegrid/internal/encoding/longdouble"
)

// Sums have the digits that redis-server 7.0 gives on amd64.
func TestSums(t *testing.T) {
	for _, x := range [][3]string{
		{"0.1", "0.2", "0.3"}, {"0.9", "0.1", "1"}, {"5.0e3", "2.0e2", "5200"}, {"9007199254740992", "1", "9007199254740993"},
		{"0", "-1e-20", "0"}, {"1e-999999999", "0x1p-1", "0.5"}, {"1000", "1.8", "1001.79999999999999999"},
	} {
		a, _ := longdouble.Parse([]byte(x[0]))
		b, _ := longdouble.Parse([]byte(x[1]))
		if got := string(a.Add(b).Append(nil)); got != x[2] {
			t.Errorf("%s + %s = %s, want %s", x[0], x[1], got, x[2])
		}
	}
}

// No text causes a panic, and what is printed can be read again.
func FuzzParse(f *testing.F) {
	for _, seed := range []string{"-1.7e308", "0x1p-1074", "nan", "inf", "1/2", "0x_1p0", ""} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		if n, ok := longdouble.Parse(text); ok && !math.IsInf(n.Float64(), 0) {
			if _, ok := longdouble.Parse(n.Append(nil)); !ok {
				t.Errorf("%s is printed as %s", text, n.Append(nil))
			}
		}
	})
}
