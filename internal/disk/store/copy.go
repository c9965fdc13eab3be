package store

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/spacegrid/spacegrid/internal/disk/folder"
)

// ErrExists is returned when there is something at the place of a copy.
var ErrExists = folder.ErrExists

// Copy makes a copy of the store in dir, which must not exist, as it is at one moment
// after the call, and returns when it is on disk. Transactions go on meanwhile. A
// copy that fails leaves nothing behind.
func (s *Store) Copy(ctx context.Context, dir string) error {
	if err := s.use(); err != nil {
		return err
	}
	defer s.life.users.Done()
	if err := s.folder.Copy(ctx, dir); err != nil {
		return fmt.Errorf("store: %w", err)
	}
	return nil
}

// Restore copies a store that nobody has open to dir, which must not exist, and
// returns what Verify says of the new one. It fails with ErrOfWriter or ErrNoAccount if
// no member could start from it. After an error there is nothing at dir. The store that
// it comes from is not changed. Misplaced entries, which older releases could write, are
// restored where they are and counted.
func Restore(ctx context.Context, from, dir string, partitions func(account []byte) (int, error)) (*Survey, error) {
	return restore(ctx, from, dir, partitions, func(begun string) error { return copyFiles(ctx, from, begun) })
}

// RestoreWith is Restore for content that fill writes into an empty store.
func RestoreWith(ctx context.Context, dir string, partitions func(account []byte) (int, error), fill func(*Store) error) (*Survey, error) {
	return restore(ctx, "backup", dir, partitions, func(begun string) error {
		s, err := Open(Config{Dir: begun, OnFatal: func(error) {}}) // what fails is returned
		if err != nil {
			return err
		}
		return errors.Join(fill(s), s.Close())
	})
}

// restore has fill make a store beside dir, verifies it, and renames it.
func restore(ctx context.Context, from, dir string, partitions func([]byte) (int, error), fill func(dir string) error) (survey *Survey, err error) {
	begun := dir + ".restoring"
	for _, path := range []string{dir, begun} {
		if _, err := os.Lstat(path); err == nil {
			return nil, fmt.Errorf("store: restore: %w: %s", ErrExists, path)
		} else if !errors.Is(err, fs.ErrNotExist) {
			return nil, fmt.Errorf("store: restore: %w", err)
		}
	}
	if err := folder.Make(vfs.Default, begun); err != nil {
		return nil, fmt.Errorf("store: restore: %w", err)
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, os.RemoveAll(begun))
		}
	}()
	if err := fill(begun); err != nil {
		return nil, fmt.Errorf("store: restore: %w", err)
	}
	if survey, err = verify(ctx, begun, partitions, true); err == nil {
		err = survey.Owner.Startable()
	}
	if err != nil {
		return nil, fmt.Errorf("store: restore %s: %w", from, err)
	}
	if err := os.Rename(begun, dir); err != nil {
		return nil, fmt.Errorf("store: restore: %w", err)
	}
	return survey, folder.Sync(vfs.Default, vfs.Default.PathDir(dir))
}

func copyFiles(ctx context.Context, from, to string) error {
	files, err := os.ReadDir(from)
	if err != nil {
		return err
	}
	for _, f := range files {
		if err := ctx.Err(); err != nil {
			return err
		}
		if !f.Type().IsRegular() {
			return fmt.Errorf("%w: %s is not a file", ErrNotStore, f.Name())
		}
		if err := copyFile(vfs.Default.PathJoin(from, f.Name()), vfs.Default.PathJoin(to, f.Name())); err != nil {
			return err
		}
	}
	return folder.Sync(vfs.Default, to)
}

// copyFile copies a file, never as a link: what happens to the one is to leave the
// other alone.
func copyFile(from, to string) error {
	in, err := os.Open(from)
	if err != nil {
		return err
	}
	out, err := os.OpenFile(to, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o644)
	if err != nil {
		return errors.Join(err, in.Close())
	}
	if _, err = io.Copy(out, in); err == nil {
		err = out.Sync()
	}
	return errors.Join(err, out.Close(), in.Close())
}
