package main

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
)

func writeText(text string, err error) func(io.Writer) error {
	return func(w io.Writer) error {
		_, e := io.WriteString(w, text)
		return errors.Join(e, err)
	}
}

func wantFile(t *testing.T, path, want string) {
	t.Helper()
	if got, err := os.ReadFile(path); err != nil || string(got) != want {
		t.Errorf("%s holds %q, %v; want %q", filepath.Base(path), got, err, want)
	}
}

// A file is replaced as a whole or not at all, and nothing is left beside it.
func TestReplaceFile(t *testing.T) {
	dir := t.TempDir()
	path, link := filepath.Join(dir, "a"), filepath.Join(dir, "link")
	if err := cli.ReplaceFile(path, writeText("one", nil)); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(os.Chmod(path, 0o640), os.Symlink("a", link)); err != nil {
		t.Fatal(err)
	}
	broken := errors.New("broken")
	if err := cli.ReplaceFile(path, writeText("tw", broken)); !errors.Is(err, broken) {
		t.Errorf("the error is %v", err)
	}
	wantFile(t, path, "one")
	if err := cli.ReplaceFile(link, writeText("two", nil)); err != nil {
		t.Fatal(err)
	}
	wantFile(t, path, "two")
	if info, err := os.Lstat(link); err != nil || info.Mode().Type() != os.ModeSymlink {
		t.Errorf("the link is %v, %v", info.Mode(), err)
	}
	if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o640 {
		t.Errorf("the mode is %v, %v", info.Mode(), err)
	}
	if files, err := os.ReadDir(dir); err != nil || len(files) != 2 {
		t.Errorf("there are %v, %v", files, err)
	}
}

// A pipe stays a pipe: its reader gets what is written.
func TestReplacePipe(t *testing.T) {
	path := filepath.Join(t.TempDir(), "pipe")
	if err := syscall.Mkfifo(path, 0o600); err != nil {
		t.Fatal(err)
	}
	done := make(chan error, 1)
	go func() { done <- cli.ReplaceFile(path, writeText("through", nil)) }()
	wantFile(t, path, "through")
	if err := <-done; err != nil {
		t.Error(err)
	}
}
