package main

import (
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
)

// A cell cannot shift columns, break lines or reverse text, and ordinary text is not quoted.
func TestCellsAreQuoted(t *testing.T) {
	var table cli.Table
	table.Add("a\tb", "a\u202eb", "a\nb", "a\u2028b", "\xff", `שלום "x" 🙂`)
	var out strings.Builder
	if err := (&cli.App{Out: &out}).Show(nil, &table); err != nil {
		t.Fatal(err)
	}
	cells := []string{`"a\tb"`, `"a\u202eb"`, `"a\nb"`, `"a\u2028b"`, `"\xff"`, `שלום "x" 🙂`}
	if want := "\n" + strings.Join(cells, "  ") + "\n"; out.String() != want {
		t.Errorf("%q, want %q", out.String(), want)
	}
	if got := cli.Printable("a\u202eb"); got != "a\ufffdb" {
		t.Errorf("a message has %q", got)
	}
}
