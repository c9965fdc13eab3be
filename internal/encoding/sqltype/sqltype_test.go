package sqltype

import (
	"testing"

	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// No declaration and no text causes a panic, and a stored form is its own stored form.
func FuzzStored(f *testing.F) {
	for _, seed := range [][2]string{
		{"date", "2026-3-5"}, {"date", "0044-03-15 BC"}, {"timeofday(1)", "11:59:59.95 pm"}, {"uuid", "{A0EEBC999C0B4EF8BB6D6BB9BD380A11}"},
		{`enum(a\||b)`, "a|"}, {"char", "a  "}, {"time(", ""},
	} {
		f.Add(seed[0], seed[1])
	}
	f.Fuzz(func(t *testing.T, declaration, text string) {
		of := Type(declaration)
		if of.Check() != nil {
			return
		}
		stored, _ := of.Stored(msgp.AppendString(nil, text))
		if stored == nil {
			return
		}
		if again, err := of.Stored(stored); again != nil || err != nil {
			t.Errorf("%s stores %q as %q, and that as %q, %v", of, text, stored, again, err)
		}
	})
}
