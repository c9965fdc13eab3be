package lint

import (
	"fmt"
	"slices"
	"strings"
)

func checkOwners(t *Tree) []Finding {
	var found []Finding
	for _, pkg := range t.Packages {
		for _, file := range pkg.Files {
			for _, imp := range file.Imports {
				i := slices.IndexFunc(owners, func(o owner) bool { return ofLibrary(imp.Path, o.library) })
				if i < 0 || within(pkg.Dir, owners[i].by) {
					continue
				}
				if owners[i].tests && (file.Test || testSupport(pkg.Dir)) {
					continue
				}
				found = append(found, Finding{Path: file.Path, Line: imp.Line,
					Text: fmt.Sprintf("%s may not import %s: %s", pkg.Dir, imp.Path, owners[i].why)})
			}
		}
	}
	return found
}

func checkTestSupport(t *Tree) []Finding {
	var found []Finding
	for _, pkg := range t.Packages {
		if testSupport(pkg.Dir) || within(pkg.Dir, proving) {
			continue
		}
		starts := within(pkg.Dir, []string{"bench/...", "cmd/..."})
		for _, file := range pkg.Files {
			if file.Test {
				continue
			}
			for _, imp := range file.Imports {
				dir, ours := t.own(imp.Path)
				if ours && (testSupport(dir) && !(starts && within(dir, peers)) || within(dir, proving) && !starts) {
					found = append(found, Finding{Path: file.Path, Line: imp.Line,
						Text: fmt.Sprintf("%s is made for tests; shipped code may not import it", dir)})
				}
			}
		}
	}
	return found
}

func shipped(f *File) bool { return !f.Test }

// thirdParty reports whether an import path is neither of the standard library
// nor, by the caller's check, of this module: its first element has a dot.
func thirdParty(importPath string) bool {
	first, _, _ := strings.Cut(importPath, "/")
	return strings.Contains(first, ".")
}

// ofLibrary reports whether importPath is the module or a package in it, at any
// major version. Sibling modules (raft-boltdb beside raft) do not match.
func ofLibrary(importPath, module string) bool {
	return importPath == module || strings.HasPrefix(importPath, module+"/")
}
