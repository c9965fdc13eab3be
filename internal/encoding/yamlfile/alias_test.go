package yamlfile

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

const anchors = "a: &a {max-age: 1, key: a}\nb: &b {key: b, index: &i [no, 007]}\nc: &c {<<: *a, key: c}\n"

// lastEntry returns a value that follows the anchors in a file.
func lastEntry(t *testing.T, value string) Entry {
	t.Helper()
	root, err := Parse([]byte(anchors + "last: " + value))
	if err != nil {
		t.Fatal(err)
	}
	entries, err := root.Named()
	if err != nil {
		t.Fatal(err)
	}
	return entries[len(entries)-1]
}

// A mapping's own keys win over merged ones, in either spelling, and earlier merged ones over later ones.
func TestMergeKeys(t *testing.T) {
	for value, want := range map[string]string{
		"{<<: *a}":               "key=[a] max-age=[1]",
		"{max_age: 2, <<: *a}":   "key=[a] max-age=[2]",
		"{<<: *a, key: }":        "max-age=[1]",
		"{<<: [*b, *a]}":         "index=[no 007] key=[b] max-age=[1]",
		"{<<: [*c, *b]}":         "index=[no 007] key=[c] max-age=[1]",
		"{<<: secret}":           "line 4: << takes a mapping, such as *defaults, or a list of mappings",
		"{<<: *a, <<: *b}":       `line 4: the key "<<" is repeated; it first appears on line 4`,
		"{<<: {key: 1, key: 2}}": `line 4: the key "key" is repeated; it first appears on line 4`,
		`{"<<": *a}`:             `line 4: unknown key "<<"; the nearest is "key"`,
	} {
		var got []string
		entries, err := lastEntry(t, value).Settings([]string{"key", "index", "max-age"})
		if err != nil {
			got = append(got, err.Error())
		}
		for _, e := range entries {
			items, _ := e.List()
			got = append(got, fmt.Sprintf("%s=%s", e.Key, items))
		}
		if slices.Sort(got); strings.Join(got, " ") != want {
			t.Errorf("%s: got %s, want %s", value, got, want)
		}
	}
}

// A nested document does not depend on the rest of its file, and keeps its scalars as they are written.
func TestDocumentResolvesAliases(t *testing.T) {
	for value, want := range map[string]string{
		"{x: *i, y: [*i]}": "{x: [no, 007], y: [[no, 007]]}\n",
		"*c":               "{key: c, max-age: 1}\n",
		"{x: '1', <<: *a}": "{x: '1', max-age: 1, key: a}\n",
	} {
		if got, err := lastEntry(t, value).Document(); got != want || err != nil {
			t.Errorf("%s: got %q, %v, want %q", value, got, err, want)
		}
	}
}

// Aliases that expand without end, or beyond the limit, are refused before anything is copied.
func TestAliasExpansionIsBounded(t *testing.T) {
	doubling := []string{"a0: &a0 {}"}
	for i := range 70 {
		doubling = append(doubling, fmt.Sprintf("a%d: &a%[1]d {<<: [*a%d, *a%[2]d]}", i+1, i))
	}
	long := "a: &a " + strings.Repeat("x", 64<<10) + "\nb:\n"
	for _, x := range [][2]string{
		{"a: &a [*a]", "contains it"},
		{"a: &a {<<: *a}", "contains it"},
		{strings.Join(doubling, "\n"), "more than 16 MiB"},
		{long + strings.Repeat("- *a\n", 256), "more than 16 MiB"},
		{long + strings.Repeat("- *a\n", 255), "<nil>"},
	} {
		if _, err := Parse([]byte(x[0])); !strings.Contains(fmt.Sprint(err), x[1]) {
			t.Errorf("%.20q: got %v, want %s", x[0], err, x[1])
		}
	}
}
