package main

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/grid"
)

// TestReport: an error is one line, whatever it is made of, and control bytes in it do not
// reach the terminal.
func TestReport(t *testing.T) {
	for name, x := range map[string]struct {
		err  error
		want string
	}{
		"several errors": {errors.Join(errors.New("first"), errors.New("second")), "error: first; second\n"},
		"no majority": {
			fmt.Errorf("%w: %w", grid.ErrUnavailable, errors.Join(fmt.Errorf("%w: a", grid.ErrUnavailable), fmt.Errorf("%w: b", grid.ErrUnavailable))),
			"error: " + grid.ErrUnavailable.Error() + ": a; b\n  spacegrid doctor shows what is wrong, and what to do\n",
		},
		"foreign bytes": {errors.New("key \x1b[2J"), "error: key \ufffd[2J\n"},
	} {
		var out strings.Builder
		(&cli.App{Err: &out}).Report(&cobra.Command{Use: "spacegrid"}, x.err)
		if out.String() != x.want {
			t.Errorf("%s: %q, want %q", name, out.String(), x.want)
		}
	}
}
