package table

import (
	"slices"
	"strings"
	"testing"
)

// Whatever the bytes, reading them ends, and gives no more rows than there are lines, each
// with a value for columns of different names.
func FuzzTable(f *testing.F) {
	f.Add(boats)
	f.Add(separated(";"))
	f.Add("sep=|\r\n\"a\"|b|\r\n1| \"x\"\"\r\ny\" |\r\n")
	f.Add("```\na,,b\n,1.234,5\n```")
	f.Add("\xff\xfea\x00,\x00b\x00\n\x001\x00")
	f.Add("a,,,\n,,x,y\nb\nc\nd\n") // an empty column before two without a name
	f.Add("a | b\n---+---\nTotal | 1\n")
	f.Fuzz(func(t *testing.T, text string) {
		table, err := begin(text, "", &Options{})
		if err != nil {
			return
		}
		if names := slices.Compact(slices.Sorted(slices.Values(table.Names))); len(names) != len(table.Names) {
			t.Errorf("columns %q", table.Names)
		}
		rows, _, err := readTable(text, "", &Options{}, nil)
		if err == nil && len(rows) > strings.Count(text, "\n")+strings.Count(text, "\r")+1 {
			t.Errorf("%d rows", len(rows))
		}
	})
}

// The same for JSON, where a line may hold many values.
func FuzzValues(f *testing.F) {
	f.Add("{\"a\":1}\n{\"a\":[\"}\"]}\n")
	f.Add("[\n {\"a\": 1,}, // x\n 5, \"b\" ],")
	f.Add("```json\n{\n\"a\":\n{}}{}\n```")
	f.Fuzz(func(t *testing.T, text string) {
		if values, err := readValues(text); err == nil && len(values) > len(text) {
			t.Errorf("%d values", len(values))
		}
	})
}
