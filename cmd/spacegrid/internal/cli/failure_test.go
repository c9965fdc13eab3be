package cli

import (
	"errors"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

// TestReport: an error is one line, whatever it is made of, and control bytes in it do not
// reach the terminal.
func TestReport(t *testing.T) {
	for name, x := range map[string]struct {
		err  error
		want string
	}{
		"several errors": {errors.Join(errors.New("first"), errors.New("second")), "error: first; second\n"},
		"foreign bytes":  {errors.New("key \x1b[2J"), "error: key \ufffd[2J\n"},
	} {
		var out strings.Builder
		(&App{Err: &out}).Report(&cobra.Command{Use: "spacegrid"}, x.err)
		if out.String() != x.want {
			t.Errorf("%s: %q, want %q", name, out.String(), x.want)
		}
	}
}
