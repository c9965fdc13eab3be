// Package affected finds the tests whose inputs have changed.
//
// The inputs of a package's tests are the files of its directory, and the sources and embedded files of all that
// the package and its tests import. Further inputs are found in the string literals of tests and of test support:
// a relative path such as "../../docs" names files that they read, and the path of a program names one that they
// build. A literal that only looks like a path selects more tests than necessary. A path that is computed
// without such a literal is not seen.
package affected

import (
	"path"
	"slices"
	"strings"
)

// Package is a package of the module. All paths are relative to the module's root, with slashes.
type Package struct {
	Dir         string
	Program     bool     // it is a package main
	HasTests    bool     // with the build tags of the listing
	Imports     []string // directories
	TestImports []string
	Embeds      []string // patterns, relative to Dir
	// Names lists the paths in the literals of its sources, if it is test support; TestNames those of its tests.
	Names     []string
	TestNames []string
}

// Change is a set of changed files, with the packages of the module.
type Change struct {
	files    []string
	packages map[string]Package
}

// New returns the change of some files, which may have been added or deleted.
func New(packages []Package, files []string) Change {
	c := Change{files: files, packages: map[string]Package{}}
	for _, p := range packages {
		c.packages[p.Dir] = p
	}
	return c
}

// Tests returns the directories of the packages whose tests are affected, sorted.
func (c Change) Tests() []string {
	var dirs []string
	for dir, p := range c.packages {
		if p.HasTests && c.affectsTests(p) {
			dirs = append(dirs, dir)
		}
	}
	slices.Sort(dirs)
	return dirs
}

// Program reports whether the change affects what is compiled from a directory.
func (c Change) Program(dir string) bool { return c.affectsBuild(dir, map[string]bool{}) }

// Starts reports whether the tests of one of the directories build a program, by themselves or through test support.
func (c Change) Starts(dirs []string, program string) bool {
	seen := map[string]bool{}
	var reaches func(dir string) bool
	reaches = func(dir string) bool {
		known := seen[dir]
		seen[dir] = true
		return !known && (slices.Contains(c.packages[dir].Names, program) || slices.ContainsFunc(c.packages[dir].Imports, reaches))
	}
	return slices.ContainsFunc(dirs, func(dir string) bool {
		p := c.packages[dir]
		return slices.Contains(p.TestNames, program) || reaches(dir) || slices.ContainsFunc(p.TestImports, reaches)
	})
}

// Under reports whether one of the paths, or a file below it, has changed. The root is ".".
func (c Change) Under(paths ...string) bool {
	return slices.ContainsFunc(c.files, func(file string) bool {
		return slices.ContainsFunc(paths, func(p string) bool { return within(file, p) })
	})
}

func (c Change) affectsTests(p Package) bool {
	seen := map[string]bool{}
	return slices.ContainsFunc(c.files, func(file string) bool { return c.owner(file) == p.Dir }) ||
		c.affectsBuild(p.Dir, seen) ||
		slices.ContainsFunc(p.TestImports, func(dir string) bool { return c.affectsBuild(dir, seen) }) ||
		c.affectsNamed(p.TestNames, seen)
}

// affectsBuild is a depth-first search of the imports. A directory that is no package any more still counts,
// because its importers no longer compile.
func (c Change) affectsBuild(dir string, seen map[string]bool) bool {
	if seen[dir] {
		return false
	}
	seen[dir] = true
	p := c.packages[dir]
	return slices.ContainsFunc(c.files, func(file string) bool { return isSource(file, dir) || p.embeds(file) }) ||
		slices.ContainsFunc(p.Imports, func(dir string) bool { return c.affectsBuild(dir, seen) }) ||
		c.affectsNamed(p.Names, seen)
}

func (c Change) affectsNamed(names []string, seen map[string]bool) bool {
	return slices.ContainsFunc(names, func(name string) bool {
		if c.packages[name].Program {
			return c.affectsBuild(name, seen)
		}
		return c.Under(name)
	})
}

// owner returns the directory of the nearest package above a file.
func (c Change) owner(file string) string {
	dir := path.Dir(file)
	for dir != "." && c.packages[dir].Dir == "" {
		dir = path.Dir(dir)
	}
	return dir
}

func isSource(file, dir string) bool {
	if file == "go.mod" || file == "go.sum" {
		return true
	}
	code := path.Ext(file) == ".go" || path.Ext(file) == ".s"
	return code && path.Dir(file) == dir && !strings.HasSuffix(file, "_test.go")
}

// embeds reports whether a pattern of the package matches the file or a directory above it.
func (p Package) embeds(file string) bool {
	for _, pattern := range p.Embeds {
		pattern = path.Join(p.Dir, strings.TrimPrefix(pattern, "all:"))
		for name := file; name != "."; name = path.Dir(name) {
			if matched, _ := path.Match(pattern, name); matched { // the compiler rejects a malformed pattern
				return true
			}
		}
	}
	return false
}

func within(file, dir string) bool {
	return dir == "." || file == dir || strings.HasPrefix(file, dir+"/")
}
