package harness

import (
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
)

// Released is the program of an earlier release, which some members run beside this one.
type Released struct{ program string }

// Register adds the flag that names it. Without it all members run this program.
func (r *Released) Register(c *cobra.Command) {
	c.Flags().StringVar(&r.program, "released", "", "the program of an earlier release, for every second member")
}

// Check fails with a usage error if what was named is no program.
func (r *Released) Check() (err error) {
	if r.program != "" {
		r.program, err = Program("released", r.program)
	}
	return err
}

// Use has every second member of a lab run it, from its next start on.
func (r *Released) Use(l *lab.Lab) {
	for i, m := range l.All() {
		if r.program != "" && i%2 == 1 {
			m.Use(r.program)
		}
	}
}

// Program returns the whole path of a program that a flag names, or a usage error.
func Program(flag, path string) (string, error) {
	whole, err := filepath.Abs(path)
	if err != nil {
		return "", err
	}
	if i, err := os.Stat(whole); err != nil || i.IsDir() || i.Mode()&0o111 == 0 {
		return "", cli.Usagef("--%s %s: this is no program", flag, path)
	}
	return whole, nil
}
