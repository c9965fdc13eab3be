package suite

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "write the tables into docs/internals/suites.md and docs/faults.md")

// The pages show the table as it is.
func TestPagesAreCurrent(t *testing.T) {
	for _, section := range []struct{ page, marker, want string }{
		{"docs/internals/suites.md", "suites", suiteTable()},
		{"docs/internals/suites.md", "variables", variableTable()},
		{"docs/faults.md", "layers", layerTable(t)},
	} {
		begin, end := "<!-- "+section.marker+" -->\n", "<!-- /"+section.marker+" -->\n"
		before, rest, _ := strings.Cut(read(t, section.page), begin)
		got, after, found := strings.Cut(rest, end)
		switch {
		case !found:
			t.Errorf("%s: want the lines %q and %q", section.page, begin, end)
		case *update:
			if err := os.WriteFile(filepath.Join(rootDir, section.page), []byte(before+begin+section.want+end+after), 0o644); err != nil {
				t.Fatal(err)
			}
		case got != section.want:
			t.Errorf("the %s in %s are out of date: run go test ./internal/proof/runner/suite -update", section.marker, section.page)
		}
	}
}

// row returns a line of a table. The tables begin and end with an empty line, which Markdown needs beside a comment.
func row(cells ...string) string { return "| " + strings.Join(cells, " | ") + " |\n" }

func suiteTable() string {
	var b strings.Builder
	b.WriteString("\n" + row("`make`", "what it does", "kind", "minutes", "needs") + "|---|---|---|---|---|\n")
	for _, g := range Groups() {
		b.WriteString("| **" + g.Title + "** | | | | |\n")
		for _, s := range g.Suites {
			var needs []string
			for _, need := range s.Needs {
				needs = append(needs, need.Name)
			}
			if s.Quiet && s.Kind == Long {
				needs = append(needs, "a quiet machine")
			}
			b.WriteString(row("`"+s.Name+"`", s.About, string(s.Kind), fmt.Sprint(s.Usual.Minutes()), strings.Join(needs, ", ")))
		}
	}
	return b.String() + "\n"
}

func variableTable() string {
	var b strings.Builder
	b.WriteString("\n" + row("variable", "default", "meaning") + "|---|---|---|\n")
	for _, v := range Variables {
		value := v.Default
		if value != "" {
			value = "`" + value + "`"
		}
		b.WriteString(row("`"+v.Name+"`", value, v.About))
	}
	return b.String() + "\n"
}

func layerTable(t *testing.T) string {
	var b strings.Builder
	b.WriteString("\n" + row("layer", "what it runs", "faults", "command") + "|---|---|---|---|\n")
	for _, l := range Layers {
		var commands []string
		for _, name := range l.Suites {
			s, err := Named(Table(), name)
			if err != nil {
				t.Errorf("the layer %s: %v", l.Name, err)
			}
			commands = append(commands, fmt.Sprintf("`make %s` (%g min)", name, s.Usual.Minutes()))
		}
		b.WriteString(row(l.Name, l.Runs, l.Faults, strings.TrimSuffix(strings.Join(commands, ", ")+"; "+l.Also, "; ")))
	}
	return b.String() + "\n"
}
