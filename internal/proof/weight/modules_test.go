package weight_test

import (
	"flag"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

const module = "github.com/spacegrid/spacegrid"

var update = flag.Bool("update", false, "rewrite the lists of modules in testdata")

// Each kind of program links exactly the modules that its list in testdata names, as built for a release.
func TestProgramsLinkTheListedModules(t *testing.T) {
	t.Setenv("GOOS", "linux")
	t.Setenv("GOARCH", "amd64")
	t.Setenv("CGO_ENABLED", "0")
	for name, pkg := range map[string]string{
		"command": "cmd/spacegrid", "demo": "cmd/demo", "member": "member", "embedded": "processingunit", "client": "grid/client", "telemetry": "telemetry",
	} {
		linked := goTool(t, "list", "-deps", "-f", "{{with .Module}}{{if not .Main}}{{.Path}}{{end}}{{end}}", module+"/"+pkg)
		slices.Sort(linked)
		linked = slices.Compact(linked)
		file := "testdata/" + name + ".txt"
		if *update {
			if err := os.WriteFile(file, []byte(strings.Join(linked, "\n")+"\n"), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		if listed := strings.Fields(string(text)); !slices.Equal(linked, listed) {
			t.Errorf("%s has gained the modules %v and lost %v. If that is intended, run this test with -update",
				pkg, without(linked, listed), without(listed, linked))
		}
	}
}

func without(all, some []string) []string {
	return slices.DeleteFunc(slices.Clone(all), func(s string) bool { return slices.Contains(some, s) })
}

// goTool runs the go command and returns the lines of its standard output.
func goTool(t *testing.T, args ...string) []string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "go", args...)
	cmd.Stderr = t.Output()
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%v: %v", cmd, err)
	}
	return strings.Split(strings.TrimSpace(string(out)), "\n")
}
