package affected

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// listed is what go list says about a package.
type listed struct {
	Dir, ImportPath, Name              string
	Module                             struct{ Path, Dir string }
	GoFiles, TestGoFiles, XTestGoFiles []string
	Imports, TestImports, XTestImports []string
	EmbedPatterns                      []string
}

const listedFields = "Dir,ImportPath,Name,Module,GoFiles,TestGoFiles,XTestGoFiles,Imports,TestImports,XTestImports,EmbedPatterns"

// Load compares the work tree of a module with a git revision. Files that git neither tracks nor ignores count as
// changed. Tags are build tags, separated by commas.
func Load(ctx context.Context, root, goCommand, tags, since string) (Change, error) {
	changed, err := output(ctx, root, "git", "diff", "--name-only", "--no-renames", "--relative", "-z", "--end-of-options", since, "--")
	if err != nil {
		return Change{}, fmt.Errorf("%w; SINCE must be a git revision", err)
	}
	added, err := output(ctx, root, "git", "ls-files", "--others", "--exclude-standard", "-z")
	if err != nil {
		return Change{}, err
	}
	packages, err := list(ctx, root, goCommand, tags)
	if err != nil {
		return Change{}, err
	}
	return New(packages, strings.FieldsFunc(string(changed)+string(added), func(r rune) bool { return r == 0 })), nil
}

func list(ctx context.Context, root, goCommand, tags string) ([]Package, error) {
	text, err := output(ctx, root, goCommand, "list", "-e", "-tags="+tags, "-json="+listedFields, "./...")
	if err != nil {
		return nil, err
	}
	var packages []Package
	for decoder := json.NewDecoder(bytes.NewReader(text)); decoder.More(); {
		var l listed
		if err := decoder.Decode(&l); err != nil { //nolint:musttag // the fields have the names that go list gives them
			return nil, fmt.Errorf("affected: read the output of go list: %w", err)
		}
		packages = append(packages, l.describe())
	}
	return packages, nil
}

func output(ctx context.Context, dir, program string, args ...string) ([]byte, error) {
	var complaint bytes.Buffer
	cmd := exec.CommandContext(ctx, program, args...) //nolint:gosec // git, and the developer's go command
	cmd.Dir, cmd.Stderr = dir, &complaint
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("affected: %s %s: %w: %s", program, args[0], err, bytes.TrimSpace(complaint.Bytes()))
	}
	return out, nil
}

func (l listed) describe() Package {
	tests := slices.Concat(l.TestGoFiles, l.XTestGoFiles)
	p := Package{
		Dir: strings.TrimPrefix(l.ImportPath, l.Module.Path+"/"), Program: l.Name == "main", HasTests: len(tests) > 0, Embeds: l.EmbedPatterns,
		Imports: l.local(l.Imports), TestImports: l.local(slices.Concat(l.TestImports, l.XTestImports)),
	}
	p.TestNames = l.names(p.Dir, tests)
	if strings.HasSuffix(l.Name, "test") {
		p.Names = l.names(p.Dir, l.GoFiles)
	}
	return p
}

// local returns the directories of the import paths that belong to the module.
func (l listed) local(imports []string) []string {
	var dirs []string
	for _, name := range imports {
		if dir, ok := strings.CutPrefix(name, l.Module.Path+"/"); ok {
			dirs = append(dirs, dir)
		}
	}
	return dirs
}

// names returns the paths of the module that the literals of some files name.
func (l listed) names(dir string, files []string) []string {
	var names []string
	for _, file := range files {
		// A file with a syntax error has changed or fails anyway, so what can be parsed is enough.
		syntax, _ := parser.ParseFile(token.NewFileSet(), filepath.Join(l.Dir, file), nil, parser.SkipObjectResolution)
		if syntax == nil {
			continue
		}
		for _, text := range literals(syntax) {
			names = append(names, l.local([]string{text})...)
			if l.existsInModule(text) {
				names = append(names, text)
			}
			if !strings.HasPrefix(text, "../") && !strings.HasPrefix(text, "./") && text != ".." {
				continue
			}
			if at := strings.IndexAny(text, "*?[%"); at >= 0 { // a glob or a format stands for its directory
				text = path.Dir(text[:at])
			}
			names = append(names, path.Join(dir, text))
		}
	}
	return names
}

// existsInModule reports whether text is a path from the root of the module. A single word is too often something else.
func (l listed) existsInModule(text string) bool {
	if !strings.Contains(text, "/") {
		return false
	}
	_, err := fs.Stat(os.DirFS(l.Module.Dir), text)
	return err == nil
}

// literals returns the strings of a file, except its imports. The leading literals of a call of Join count as one path.
func literals(file *ast.File) []string {
	var found []string
	ast.Inspect(file, func(node ast.Node) bool {
		switch node := node.(type) {
		case *ast.ImportSpec:
			return false
		case *ast.CallExpr:
			if elements := joined(node); len(elements) > 0 {
				found = append(found, path.Join(elements...))
				return false
			}
		case *ast.BasicLit:
			if text, ok := unquote(node); ok {
				found = append(found, text)
			}
		}
		return true
	})
	return found
}

func joined(call *ast.CallExpr) []string {
	function, ok := call.Fun.(*ast.SelectorExpr)
	if !ok || function.Sel.Name != "Join" {
		return nil
	}
	var elements []string
	for _, argument := range call.Args {
		text, ok := unquote(argument)
		if !ok {
			break
		}
		elements = append(elements, text)
	}
	return elements
}

func unquote(e ast.Expr) (string, bool) {
	literal, ok := e.(*ast.BasicLit)
	if !ok || literal.Kind != token.STRING {
		return "", false
	}
	text, err := strconv.Unquote(literal.Value)
	return text, err == nil
}
