package lint

import (
	"fmt"
	"slices"
	"strings"
)

// recompiledLinesMax limits the code of other packages that the tests of one package may cause to be
// compiled again. It allows test support and a few small packages, but not the engine.
const recompiledLinesMax = 10_000

// checkCompileOnce finds external tests that are expensive to build. If a package has test files of its own,
// its tests use a variant of it that includes them. The go command then compiles, against that variant, every
// package that the external tests reach and that depends on the package.
func checkCompileOnce(t *Tree) []Finding {
	graph := t.importGraph()
	var found []Finding
	for _, pkg := range t.Packages {
		if !slices.ContainsFunc(pkg.Files, inPackageTest) {
			continue
		}
		reached := map[string]bool{}
		for _, file := range pkg.Files {
			if externalTest(file) {
				graph.visit(t.ownImports(file), reached)
			}
		}
		lines := 0
		for dir := range reached {
			below := map[string]bool{}
			graph.visit(graph[dir].imports, below)
			if below[pkg.Dir] {
				lines += graph[dir].lines
			}
		}
		if lines > recompiledLinesMax {
			found = append(found, Finding{Path: pkg.Dir, Text: fmt.Sprintf(
				"its external tests have %d lines of other packages compiled again, at most %d: move them to grid/integration or internal/integration",
				lines, recompiledLinesMax)})
		}
	}
	return found
}

func externalTest(f *File) bool { return f.Test && strings.HasSuffix(f.Syntax.Name.Name, "_test") }

func inPackageTest(f *File) bool { return f.Test && !externalTest(f) }

// importGraph has the packages of the module by directory, without their tests.
type importGraph map[string]importNode

type importNode struct {
	imports []string // directories of this module
	lines   int
}

func (t *Tree) importGraph() importGraph {
	graph := importGraph{}
	for _, pkg := range t.Packages {
		var node importNode
		for _, file := range pkg.Files {
			if shipped(file) {
				node.imports = append(node.imports, t.ownImports(file)...)
				node.lines += file.Lines
			}
		}
		slices.Sort(node.imports)
		node.imports = slices.Compact(node.imports)
		graph[pkg.Dir] = node
	}
	return graph
}

// ownImports returns the directories of this module that a file imports.
func (t *Tree) ownImports(file *File) []string {
	var dirs []string
	for _, imp := range file.Imports {
		dir, ours := t.own(imp.Path)
		if ours {
			dirs = append(dirs, dir)
		}
	}
	return dirs
}

// visit adds some packages, and all that they depend on, to a set.
func (g importGraph) visit(dirs []string, seen map[string]bool) {
	for _, dir := range dirs {
		if !seen[dir] {
			seen[dir] = true
			g.visit(g[dir].imports, seen)
		}
	}
}
