package weight_test

import (
	"slices"
	"strings"
	"testing"
)

// maxEnginePrograms is the budget for test programs that link Pebble, each of which takes the linker about a second.
const maxEnginePrograms = 55

// Tests that start a grid share few programs.
func TestFewTestProgramsLinkTheEngine(t *testing.T) {
	var programs []string
	for _, line := range goTool(t, "list", "-test", "-f", `{{if eq .Name "main"}}{{.ImportPath}} {{join .Deps " "}}{{end}}`, module+"/...") {
		words := strings.Fields(line)
		if strings.HasSuffix(words[0], ".test") && slices.Contains(words, "github.com/cockroachdb/pebble/v2") {
			programs = append(programs, strings.TrimPrefix(words[0], module+"/"))
		}
	}
	t.Logf("%d test programs link Pebble", len(programs))
	if len(programs) == 0 || len(programs) > maxEnginePrograms {
		t.Errorf("%d test programs link Pebble, want 1 to %d. Add new tests to one that exists: %v", len(programs), maxEnginePrograms, programs)
	}
}
