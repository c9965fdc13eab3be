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
	program := binarytest.Path(t)
	var items []string
	todo := [][]string{nil}
	for len(todo) > 0 {
		command := todo[0]
		todo = todo[1:]
		out, err := exec.CommandContext(t.Context(), program, append(command, "--help")...).Output()
		if err != nil {
			t.Fatalf("%q: %v", command, err)
		}
		name := strings.Join(append([]string{"spacegrid"}, command...), " ")
		part := ""
		for line := range strings.SplitSeq(string(out), "\n") {
			if line != "" && line[0] != ' ' {
				if strings.HasSuffix(line, ":") { // the titles of groups of commands do not
					part = line
				}
				continue
			}
			words := strings.Fields(line)
			switch {
			case len(words) == 0:
			case part == "Usage:":
				items = append(items, strings.Join(words, " "))
			case part == "Available Commands:":
				todo = append(todo, append(command[:len(command):len(command)], words[0]))
			case part == "Flags:":
				m := flagLine.FindStringSubmatch(line)
				if len(m) == 0 || m[2] == "help" {
					continue
				}
				item := name + " --" + m[2]
				if m[1] != "" {
					item += " -" + m[1]
				}
				if m[3] != "" {
					item += " " + m[3]
				}
				if d := flagDefault.FindStringSubmatch(m[4]); d != nil {
					item += " = " + d[1]
				}
				items = append(items, item)
			}
		}
	}
	return items
}
