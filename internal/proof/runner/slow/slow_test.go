package slow

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func events(lines ...string) *strings.Reader {
	var b strings.Builder
	for _, line := range lines {
		words := strings.Fields(line)
		fmt.Fprintf(&b, `{"Action":%q,"Package":%q,"Test":%q,"Elapsed":%s}`+"\n", words[0], module+"grid", strings.Trim(words[1], "-"), words[2])
	}
	return strings.NewReader(b.String())
}

// A test is slow by its own time or by that of its parallel subtests, and a run with a failure gives no list.
func TestList(t *testing.T) {
	got, err := List(events(
		"pass TestSlow 0.5", "pass TestQuick 0.49", "skip TestSkipped 3", "pass - 9",
		"pass TestParallel/a 0.3", "pass TestParallel/b 0.3", "pass TestParallel 0",
		"pass TestNested/a/b 0.3", "pass TestNested/a 0.3", "pass TestNested 0.3",
	))
	if want := header + "grid TestParallel\ngrid TestSlow\n"; got != want || err != nil {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
	for _, run := range [][]string{nil, {"pass TestSlow 1", "fail TestOther 0"}} {
		if got, err := List(events(run...)); err == nil {
			t.Errorf("%q gives the list %q", run, got)
		}
	}
}

// A test that is renamed or moved does not drop out of a list unnoticed.
func TestListedTestsExist(t *testing.T) {
	sources := map[string][]string{}
	for _, list := range []string{"slow.txt", "raced.txt"} {
		for line := range strings.Lines(read(t, list)) {
			if strings.HasPrefix(line, "#") {
				continue
			}
			dir, test, _ := strings.Cut(strings.TrimSpace(line), " ")
			if sources[dir] == nil {
				files, _ := filepath.Glob("../../../../" + dir + "/*_test.go") // it fails only for a malformed pattern
				for _, file := range files {
					sources[dir] = append(sources[dir], read(t, file))
				}
			}
			if !slices.ContainsFunc(sources[dir], func(text string) bool { return strings.Contains(text, "\nfunc "+test+"(") }) {
				t.Errorf("%s has no %s: correct that line of %s", dir, test, list)
			}
		}
	}
}

func read(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
