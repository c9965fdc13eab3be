// Package binarytest gives tests the spacegrid command. Linking it takes long, so make does that once
// and names the result in $SPACEGRID_LAB_BINARY. Without that variable the command is built from this
// tree, with the environment's settings, and the build cache keeps it for the next package.
//
// The test cache ignores files outside the module. Use -count=1 if the variable names such a file.
package binarytest

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
)

// Env is the variable with the absolute path of the command. Tests put its directory on the PATH, so the
// file's name must be spacegrid.
const Env = "SPACEGRID_LAB_BINARY"

const command = "github.com/spacegrid/spacegrid/cmd/spacegrid"

// Path returns the path of the command. Unless Env is set, as it is inside Share, every call makes a copy.
func Path(tb testing.TB) string {
	tb.Helper()
	path := os.Getenv(Env)
	if path == "" {
		var err error
		if path, err = build(tb.Context(), tb.TempDir()); err != nil {
			tb.Fatal(err)
		}
	}
	if !filepath.IsAbs(path) || filepath.Base(path) != "spacegrid" {
		tb.Fatalf("binarytest: %s is %q: give the absolute path of a file named spacegrid", Env, path)
	}
	if err := statInputs(path); err != nil {
		tb.Fatalf("binarytest: %v", err)
	}
	return path
}

// Share calls run with Env set, so that all tests of a package use one build. It is for TestMain, and
// returns the exit status.
func Share(run func() int) int {
	if os.Getenv(Env) != "" {
		return run()
	}
	var path string
	dir, err := os.MkdirTemp("", "spacegrid-lab-")
	if err == nil {
		defer func() { _ = os.RemoveAll(dir) }() // a leftover changes no result
		path, err = build(context.Background(), dir)
	}
	if err == nil {
		err = os.Setenv(Env, path)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return run()
}

func build(ctx context.Context, dir string) (string, error) {
	path := filepath.Join(dir, "spacegrid")
	// Unlike go build, go run keeps the linked program in the build cache, so all test packages share one
	// link with each other and with the README. With -exec, it runs "cp PROGRAM path" instead of the program.
	//nolint:gosec // our own program, to a directory of our own
	out, err := exec.CommandContext(ctx, "go", "run", "-exec", "cp", command, path).CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("binarytest: build the command: %w: %s", err, out)
	}
	return path, nil
}

// statInputs makes a cached result depend on the command. The go command records the files of the module
// that a test looks at, but not those of TestMain or of a child process. For a command outside the module,
// it is made to record the sources.
func statInputs(path string) error {
	if _, err := os.Stat(path); err != nil { //nolint:gosec // the developer's own path
		return err
	}
	root := moduleRoot()
	if root == "" || strings.HasPrefix(path, root+string(filepath.Separator)) {
		return nil
	}
	return statSources()
}

// statSources reads each directory, which records the size and time of every file in it. Once in a
// process is enough.
var statSources = sync.OnceValue(func() error {
	return fs.WalkDir(os.DirFS(moduleRoot()), ".", func(_ string, d fs.DirEntry, err error) error {
		if err == nil && d.IsDir() && (d.Name() == ".git" || d.Name() == "bin" || d.Name() == "node_modules" || d.Name() == "testdata") {
			return fs.SkipDir
		}
		return err
	})
})

// moduleRoot returns the directory of the nearest go.mod, or "" if there is none.
func moduleRoot() string {
	for dir, err := os.Getwd(); err == nil && dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			return dir
		}
	}
	return ""
}
