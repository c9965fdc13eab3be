package main

import (
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
)

// The help lists every command under a task, and helpGroups names each command once and nothing else.
func TestEveryCommandHasAGroup(t *testing.T) {
	named := map[string]int{}
	for _, group := range helpGroups {
		for name := range strings.FieldsSeq(group.commands) {
			named[name]++
		}
	}
	for _, c := range (&app{&cli.App{}}).root().Commands() {
		if !c.Hidden && (c.GroupID == "" || named[c.Name()] != 1) {
			t.Errorf("command %s is in %d groups: name it once in helpGroups", c.Name(), named[c.Name()])
		}
		delete(named, c.Name())
	}
	for name := range named {
		t.Errorf("helpGroups names %s, which is no command", name)
	}
	var out strings.Builder
	if status := run(t.Context(), []string{"--help"}, nil, &out, &out); status != 0 ||
		!strings.Contains(out.String(), "\nMonitor\n  doctor") || strings.Contains(out.String(), "Additional Commands") {
		t.Errorf("status %d:\n%s", status, &out)
	}
}
