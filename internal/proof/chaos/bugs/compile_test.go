//go:build proof

package bugs_test

import (
	"fmt"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// compiler looks whether packages of the module still compile when files of theirs are
// replaced. What they import is taken as go has built it.
type compiler struct {
	root     string
	files    *token.FileSet
	packages map[string]listed // by folder, from the root
	imports  types.Importer
}

type listed struct {
	path  string
	files []string
}

func newCompiler(t *testing.T, root string) *compiler {
	t.Helper()
	list := exec.CommandContext(t.Context(), "go", "list", "-export", "-deps",
		"-f", `{{.ImportPath}}|{{.Export}}|{{if not .Standard}}{{.Dir}}{{end}}|{{join .GoFiles ","}}`, "./...")
	list.Dir, list.Stderr = root, os.Stderr
	out, err := list.Output()
	if err != nil {
		t.Fatal(err)
	}
	c := &compiler{root: root, files: token.NewFileSet(), packages: map[string]listed{}}
	built := map[string]string{}
	for line := range strings.Lines(string(out)) {
		f := strings.Split(strings.TrimSpace(line), "|")
		built[f[0]] = f[1]
		if dir, err := filepath.Rel(root, f[2]); err == nil && filepath.IsLocal(dir) {
			c.packages[dir] = listed{f[0], strings.Split(f[3], ",")}
		}
	}
	c.imports = importer.ForCompiler(c.files, "gc", func(path string) (io.ReadCloser, error) { return os.Open(built[path]) })
	return c
}

// check compiles the packages of changed files, given with their content by their path
// from the root.
func (c *compiler) check(changed map[string]string) error {
	for name := range changed {
		dir := filepath.Dir(name)
		p, ok := c.packages[dir]
		if !ok {
			return fmt.Errorf("there is no package in %s", dir)
		}
		var files []*ast.File
		for _, base := range p.files {
			path := filepath.Join(dir, base)
			var source any
			if text, ok := changed[path]; ok {
				source = text
			}
			file, err := parser.ParseFile(c.files, filepath.Join(c.root, path), source, parser.SkipObjectResolution)
			if err != nil {
				return err
			}
			files = append(files, file)
		}
		if _, err := (&types.Config{Importer: c.imports}).Check(p.path, c.files, files, nil); err != nil {
			return err
		}
	}
	return nil
}
