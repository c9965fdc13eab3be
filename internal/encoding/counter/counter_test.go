package counter_test

import (
	"slices"
	"testing"

	"github.com/spacegrid/spacegrid/internal/encoding/counter"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// rowOf returns the row of a JSON object, or nil for an empty text.
func rowOf(t *testing.T, text string) counter.Row {
	if text == "" {
		return nil
	}
	fields, err := msgp.FromJSON(nil, []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	return func(column string) []byte {
		value, _ := msgp.Field(fields, column)
		return value
	}
}

// A write is refused only if it leaves the bound broken and worse than it was. A null counter is 0, and a null limit passes.
func TestBoundRefuses(t *testing.T) {
	for _, c := range []struct {
		bound, before, after string
		refused              bool
	}{
		{"n <= max", `{"n": 4, "max": 5}`, `{"n": 5, "max": 5}`, false},
		{"n < max", `{"n": 4, "max": 5}`, `{"n": 5, "max": 5}`, true},
		{"max >= n", `{"n": 5, "max": 5}`, `{"n": 6, "max": 5}`, true},
		{"n <= max", `{"n": 9, "max": 5}`, `{"n": 8, "max": 5}`, false},
		{"n <= max", `{"n": 9, "max": 5}`, `{"n": 9, "max": 4}`, true},
		{"n <= max", `{"n": 9, "max": 5}`, `{"n": 10, "max": 7}`, false},
		{"n <= max", `{"n": 9, "max": 5}`, `{"n": 12, "max": 7}`, true},
		{"n <= max", `{"n": 9}`, `{"n": 10, "max": null}`, false},
		{"n <= max", `{"n": 9}`, `{"n": 9, "max": 5}`, true},
		{"n <= max", "", `{"n": 6, "max": 5}`, true},
		{"n > 0", `{"n": 1}`, `{"n": null}`, true},
		{`"n" >= -1.5`, `{}`, `{"n": -1}`, false},
		{`"n" >= -1.5`, `{}`, `{"n": -2}`, true},
	} {
		b, err := counter.ParseBound(c.bound, []string{"n"})
		if err != nil {
			t.Fatal(err)
		}
		if got := b.Refuses(rowOf(t, c.before), rowOf(t, c.after)); got != c.refused {
			t.Errorf("%+v: refused is %t", c, got)
		}
	}
}

// What decodes is a valid set with the same encoding.
func FuzzDecode(f *testing.F) {
	f.Add([]byte("n\x00m\x00\x00n <= max\x00m >= 0\x00"))
	f.Add([]byte("n\x00\x00n <\x00"))
	f.Fuzz(func(t *testing.T, b []byte) {
		s, ok := counter.Decode(b)
		if !ok {
			return
		}
		for _, bound := range s.Bounds() {
			if !slices.Contains(s.Counters(), bound.Columns()[0]) {
				t.Errorf("%q has no counter", bound.Text)
			}
		}
		if s.Encoded() != string(b) || s.IsZero() {
			t.Errorf("%q becomes %q", b, s.Encoded())
		}
	})
}
