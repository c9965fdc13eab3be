package overview

import (
	"strings"
	"testing"
)

// The alarm for a sink's warning says what is wrong, and advises foreign_rows only for rows that the sink did not write.
func TestWarningsOfSinks(t *testing.T) {
	for warning, want := range map[string]string{
		"table t has 3 rows that the sink did not write.":                 "foreign_rows",
		"field qty of space t had no column and was not written (add it)": "Add the column",
		"a resync has written whole entries in no order":                  "needs attention",
	} {
		a := sinkRefused(&View{}, &Sink{Name: "shop", warning: warning})
		text := a.Says + " " + a.Do
		if !strings.Contains(text, warning) || !strings.Contains(text, want) || want != "foreign_rows" && strings.Contains(text, "foreign_rows") {
			t.Errorf("%s: %s", warning, text)
		}
	}
}

// Entries that are known to differ from their rows raise an alarm.
func TestDifferencesOfReaders(t *testing.T) {
	const difference = "entries of table t have no row"
	if a := readerRefused(&View{}, &Reader{Name: "shop", Differences: []string{difference}}); !strings.Contains(a.Says, difference) {
		t.Errorf("%+v", a)
	}
}

// A driver's error of several lines fits into the line of an alarm.
func TestOneLine(t *testing.T) {
	if got := OneLine("failed to connect:\n\ta: refused\n\tb: refused\nagain"); got != "failed to connect: a: refused; b: refused; again" {
		t.Error(got)
	}
}
