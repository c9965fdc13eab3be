package cli

import "testing"

// The causes that a driver lists on indented lines are joined, and other control characters are replaced.
func TestPrintable(t *testing.T) {
	if got, want := Printable("failed:\n\trefused\n\x1b[2J\tend"), "failed: refused\ufffd\ufffd[2J\tend"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
