package location

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/spacegrid/spacegrid/internal/backup/repo"
	"github.com/spacegrid/spacegrid/internal/disk/folder"
)

// directory is a repo.Bucket of files, which only their owner may read.
type directory string

func (d directory) path(name string) string {
	return filepath.Join(string(d), filepath.FromSlash(name))
}

// Put writes a temporary file and links it. Unlike a rename, a link fails if the name is taken, also on NFS.
func (d directory) Put(ctx context.Context, name string, data []byte) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	dir, members := filepath.Dir(d.path(name)), d.membersOwner()
	if err := makeDir(dir, members); err != nil {
		return err
	}
	f, err := os.CreateTemp(dir, ".writing-")
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	if err = errors.Join(err, members.give(f.Stat, f.Chown), f.Sync(), f.Close()); err == nil {
		err = os.Link(f.Name(), d.path(name))
	}
	return errors.Join(err, os.Remove(f.Name()), folder.Sync(nil, dir))
}

// makeDir creates a directory and its parents durably.
func makeDir(dir string, o owner) error {
	if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := makeDir(filepath.Dir(dir), o); err != nil {
		return err
	}
	if err := os.Mkdir(dir, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	stat := func() (fs.FileInfo, error) { return os.Lstat(dir) }
	if err := o.give(stat, func(user, group int) error { return os.Lchown(dir, user, group) }); err != nil {
		return errors.Join(err, os.Remove(dir))
	}
	return folder.Sync(nil, filepath.Dir(dir))
}

func (d directory) Get(ctx context.Context, name string) ([]byte, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	f, err := os.Open(d.path(name))
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.LimitReader(f, repo.MaxObjectBytes))
}

// List fails if the root is absent, so that a volume that is not mounted does not pass for an empty one. As in a bucket, the name of
// a file lists nothing.
func (d directory) List(_ context.Context, dir string) ([]string, error) {
	if _, err := os.Stat(string(d) + string(filepath.Separator)); err != nil {
		return nil, fmt.Errorf("%w (check the path, and that its volume is mounted)", err)
	}
	files, err := os.ReadDir(d.path(dir))
	if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, syscall.ENOTDIR) {
		return nil, err
	}
	names := make([]string, len(files))
	for i, f := range files {
		names[i] = f.Name()
	}
	return names, nil
}

func (d directory) Delete(ctx context.Context, name string) error {
	if err := os.Remove(d.path(name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if dir := filepath.Dir(d.path(name)); dir != string(d) {
		_ = os.Remove(dir) // fails unless that was its last file
	}
	return ctx.Err()
}
