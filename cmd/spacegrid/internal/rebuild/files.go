package rebuild

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// maxFiles limits the files that are polled.
const maxFiles = 20_000

// stamp is what changes when a file is written.
type stamp struct{ size, modified int64 }

// files are the stamps of files, by their paths within the directory.
type files map[string]stamp

// scan lists the files that a build may depend on. Any file may be embedded, so it leaves out only what cannot be or
// seldom is: hidden files, tests, backups of editors, node_modules and other modules.
func scan(dir string, ignore []string) (files, error) {
	root, err := filepath.Abs(dir)
	if err != nil {
		return nil, err
	}
	found := files{}
	err = fs.WalkDir(os.DirFS(root), ".", func(path string, e fs.DirEntry, err error) error {
		switch {
		case path == ".":
			return err
		case err != nil: // it was removed meanwhile, or the compiler cannot read it either
			return fs.SkipDir
		case e.IsDir() && skipsDir(filepath.Join(root, path), ignore):
			return fs.SkipDir
		case e.IsDir(), strings.HasPrefix(e.Name(), "."), strings.HasSuffix(path, "_test.go"), strings.HasSuffix(path, "~"):
		case len(found) == maxFiles:
			return fmt.Errorf("it has more than %d files: move the others out of it", maxFiles)
		default:
			if info, err := os.Stat(filepath.Join(root, path)); err == nil {
				found[path] = stamp{info.Size(), info.ModTime().UnixNano()}
			}
		}
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("watch %s: %w", dir, err)
	}
	return found, nil
}

func skipsDir(path string, ignore []string) bool {
	if name := filepath.Base(path); strings.HasPrefix(name, ".") || name == "node_modules" || slices.Contains(ignore, path) {
		return true
	}
	_, err := os.Stat(filepath.Join(path, "go.mod"))
	return !errors.Is(err, fs.ErrNotExist)
}

// firstChange returns a file that was added, changed or removed since before, or "". Go files come first.
func (now files) firstChange(before files) string {
	var changed []string
	for path, s := range now {
		if old, ok := before[path]; !ok || old != s {
			changed = append(changed, path)
		}
	}
	for path := range before {
		if _, ok := now[path]; !ok {
			changed = append(changed, path)
		}
	}
	if len(changed) == 0 {
		return ""
	}
	slices.Sort(changed)
	return changed[max(0, slices.IndexFunc(changed, func(path string) bool { return strings.HasSuffix(path, ".go") }))]
}
