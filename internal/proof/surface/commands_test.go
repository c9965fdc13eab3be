package surface

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

var (
	flagLine    = regexp.MustCompile(`^ +(?:-(\w), )?--([\w-]+)(?: (\w\S*))?(?: {2,}(.*))?$`)
	flagDefault = regexp.MustCompile(`\(default ("[^"]*"|\S+)\)$`)
)

// commands lists command lines and flags as the program's own help has them.
func commands(t *testing.T) []string {
	// The go command repeats a test when a file has changed that the test itself has
	// looked at. Those that the build reads are not among them.
	err := filepath.WalkDir(root, func(name string, _ fs.DirEntry, err error) error {
		if err == nil && strings.HasSuffix(name, ".go") {
			_, err = os.Stat(name)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	program := filepath.Join(t.TempDir(), "spacegrid")
	build := exec.CommandContext(t.Context(), "go", "build", "-ldflags=-s -w", "-o", program, "./cmd/spacegrid")
	build.Dir = root
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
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
				part = line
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
