package lint

import (
	"fmt"
	"strings"
	"testing"
	"testing/fstest"
)

// External tests may have as many lines compiled again as the limit. Only the packages between them and the
// package under test count, and only if that package has test files of its own.
func TestCompileOnce(t *testing.T) {
	source := func(name string, lines int, imports ...string) *fstest.MapFile {
		text := "package " + name + "\n"
		for _, dir := range imports {
			text += fmt.Sprintf("import _ %q\n", "example.org/g/"+dir)
		}
		return &fstest.MapFile{Data: []byte(text + strings.Repeat("\n", lines-strings.Count(text, "\n")))}
	}
	const small = 10
	inPackage, external := source("low", small), source("low_test", small, "top")
	tooMany := fmt.Sprintf("its external tests have %d lines of other packages compiled again, at most %d: move them to grid/integration or internal/integration",
		recompiledLinesMax+1, recompiledLinesMax)
	for _, c := range []struct {
		name  string
		lines int // of top and middle together
		tests fstest.MapFS
		want  string
	}{
		{"at the limit", recompiledLinesMax, fstest.MapFS{"low/a_test.go": inPackage, "low/b_test.go": external}, ""},
		{"over the limit", recompiledLinesMax + 1, fstest.MapFS{"low/a_test.go": inPackage, "low/b_test.go": external}, tooMany},
		{"only external tests", recompiledLinesMax + 1, fstest.MapFS{"low/b_test.go": external}, ""},
		{"moved", recompiledLinesMax + 1, fstest.MapFS{"low/a_test.go": inPackage, "low/integration/b_test.go": external}, ""},
	} {
		fsys := c.tests
		fsys["go.mod"] = &fstest.MapFile{Data: []byte("module example.org/g\n")}
		fsys["top/top.go"] = source("top", small, "middle", "aside")
		fsys["middle/middle.go"] = source("middle", c.lines-small, "low")
		fsys["aside/aside.go"] = source("aside", recompiledLinesMax)
		fsys["low/low.go"] = source("low", small)
		tree, err := Load(fsys)
		if err != nil {
			t.Fatal(err)
		}
		got := ""
		for _, finding := range checkCompileOnce(tree) {
			got += finding.Text
		}
		if got != c.want {
			t.Errorf("%s: found %q, want %q", c.name, got, c.want)
		}
	}
}
