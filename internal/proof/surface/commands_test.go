package surface

import (
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/internal/proof/binarytest"
)

var (
	flagLine    = regexp.MustCompile(`^ +(?:-(\w), )?--([\w-]+)(?: (\w\S*))?(?: {2,}(.*))?$`)
	flagDefault = regexp.MustCompile(`\(default ("[^"]*"|\S+)\)$`)
)

// commands lists command lines and flags as the program's own help has them.
func commands(t *testing.T) []string {
	out, err := exec.CommandContext(t.Context(), binarytest.Path(t), "help", "--all").Output()
	if err != nil {
		t.Fatal(err)
	}
	var items []string
	var name, part string
	for line := range strings.SplitSeq(string(out), "\n") {
		words := strings.Fields(line)
		switch {
		case len(words) == 0:
		case strings.HasPrefix(line, "# spacegrid"):
			name, part = strings.Join(words[1:], " "), ""
		case line[0] != ' ':
			if strings.HasSuffix(line, ":") { // the titles of groups of commands do not
				part = line
			}
		case part == "Usage:":
			items = append(items, strings.Join(words, " "))
		case part == "Flags:":
			if m := flagLine.FindStringSubmatch(line); len(m) > 0 && m[2] != "help" {
				items = append(items, name+flagItem(m))
			}
		}
	}
	return items
}

// flagItem describes a flag, given the submatches of flagLine.
func flagItem(m []string) string {
	item := " --" + m[2]
	if m[1] != "" {
		item += " -" + m[1]
	}
	if m[3] != "" {
		item += " " + m[3]
	}
	if d := flagDefault.FindStringSubmatch(m[4]); d != nil {
		item += " = " + d[1]
	}
	return item
}
