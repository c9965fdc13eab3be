package yamlfile

import (
	"slices"
	"testing"
	"unicode/utf8"
)

// No input makes the reader panic, and quoted text is read back as it was, alone and in a list.
func FuzzParse(f *testing.F) {
	for _, seed := range []string{"", "null", "~", "-", "a:", "a: &x [*x]", "? [a]\n: b", "a: {b: c}\n---\n", "[::1]:1", "a #b", "\u0085\u2028\x7f"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		root, _ := Parse([]byte(text))
		entries, _ := root.Named()
		for _, e := range entries {
			e.List()
			e.Document()
			e.Settings([]string{"a"})
		}
		if !utf8.ValidString(text) {
			return
		}
		for _, value := range []string{Quote(text), "[" + Quote(text) + "]"} {
			root, err := Parse([]byte("key: " + value))
			entries, _ := root.Settings([]string{"key"})
			if err != nil || len(entries) != 1 {
				t.Fatalf("%s: %v", value, err)
			}
			if got, err := entries[0].List(); !slices.Equal(got, []string{text}) {
				t.Errorf("%s is read as %q, %v", value, got, err)
			}
		}
	})
}
