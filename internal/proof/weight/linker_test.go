//go:build proof

package weight_test

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// The linker can drop unused methods. It keeps every exported one as soon as reachable code looks up a method
// by a name that is not constant, as text/template does. The command has all the code of member.Main.
func TestTheLinkerDropsUnusedMethods(t *testing.T) {
	// The go command caches the linker's output with package main, and prints it again in later builds. A flag of
	// the compiler gives this build a package main of its own.
	link := exec.CommandContext(t.Context(), "go", "build", "-gcflags=-l", "-ldflags=-s -dumpdep",
		"-o", filepath.Join(t.TempDir(), "spacegrid"), module+"/cmd/spacegrid")
	out, err := link.CombinedOutput()
	if err != nil || !strings.Contains(string(out), "main.main -> ") {
		t.Fatalf("the linker has not listed the dependencies: %v\n%.2000s", err, out)
	}
	for edge := range strings.Lines(string(out)) {
		if strings.Contains(edge, "<ReflectMethod>") {
			t.Fatalf("this call makes the linker keep all exported methods: %s", edge)
		}
	}
}
