package cli

import (
	"slices"
	"testing"
)

// A cell cannot shift columns, break lines or reverse text, and ordinary text is not quoted.
func TestCellsAreQuoted(t *testing.T) {
	var table Table
	table.Add("a\tb", "a\u202eb", "a\nb", "a\u2028b", "\xff", `שלום "x" 🙂`)
	if want := []string{`"a\tb"`, `"a\u202eb"`, `"a\nb"`, `"a\u2028b"`, `"\xff"`, `שלום "x" 🙂`}; !slices.Equal(table.rows[0], want) {
		t.Errorf("%q, want %q", table.rows[0], want)
	}
	if got := Printable("a\u202eb"); got != "a\ufffdb" {
		t.Errorf("a message has %q", got)
	}
}
