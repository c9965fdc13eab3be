package cli

import (
	"crypto/rand"
	"errors"
	"io"
	"os"
	"path/filepath"

	"github.com/spacegrid/spacegrid/internal/service/snapshot"
)

// fileTries limits how often a file is started again because its snapshot was lost.
const fileTries = 3

// ReplaceFileFromSnapshot is ReplaceFile for a write that reads a snapshot. A regular file takes its place
// only when it is complete, so a lost snapshot can be retried.
func (a *App) ReplaceFileFromSnapshot(path string, write func(io.Writer) error) error {
	for try := 1; ; try++ {
		err := ReplaceFile(path, write)
		if info, missing := os.Stat(path); !errors.Is(err, snapshot.ErrLost) || try == fileTries || missing == nil && !info.Mode().IsRegular() {
			return err
		}
		a.Notef("starting again: %s", Printable(err.Error()))
	}
}

// ReplaceFile writes a file that takes its place only when it is complete, so that the
// one before it outlives a failure. What is no regular file is written as it is.
func ReplaceFile(path string, write func(io.Writer) error) error {
	old, err := os.Stat(path)
	if err == nil && !old.Mode().IsRegular() {
		file, err := os.OpenFile(path, os.O_WRONLY, 0)
		if err != nil {
			return err
		}
		return errors.Join(write(file), file.Close())
	}
	if err == nil {
		if path, err = filepath.EvalSymlinks(path); err != nil { // a link stays one
			return err
		}
	}
	part := path + "." + rand.Text()[:8] + ".part"
	file, err := os.OpenFile(part, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o666)
	if err != nil {
		return err
	}
	err = write(file)
	if err == nil && old != nil {
		err = file.Chmod(old.Mode().Perm())
	}
	if err == nil {
		err = file.Sync()
	}
	if err = errors.Join(err, file.Close()); err == nil {
		err = os.Rename(part, path)
	}
	if err != nil {
		return errors.Join(err, os.Remove(part))
	}
	return nil
}

// IsStdout reports whether a path leads to where standard output goes, as /dev/stdout
// does. Others may write there too, so it cannot be replaced.
func IsStdout(path string) bool {
	file, err := os.Stat(path)
	if err != nil {
		return false
	}
	stdout, err := os.Stdout.Stat()
	return err == nil && os.SameFile(file, stdout)
}
